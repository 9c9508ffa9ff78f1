//! The load generator: runs ovn-ic-db and Debian's `ovsdb-server` in turn, in the same run, under the same loads.
//!
//! One thread with epoll generates every load, so that the servers have the other CPUs. Requests are built from
//! prepared pieces. Replies are split and checked without parsing. The first reply that is not the expected success
//! ends the run.

mod closed_loop;
mod cluster;
mod connection;
mod contender;
mod dataset;
mod figure;
mod frame;
mod options;
mod process_stat;
mod reply;
mod scenario;
mod swarm;
mod table;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use contender::{Programs, Role};
use figure::{Figures, Measurement};
use options::Options;
use scenario::{ALL, ON_REQUEST, Run, SELF_CHECK, Scenario};

fn main() -> ExitCode {
    let mut figures = Figures::default();
    let options = Options::parse();
    let outcome = measure(&options, &mut figures);
    // After a failure, the measurements made until then are printed too.
    if figures.iter().next().is_some() {
        println!(
            "{}",
            table::render(&figures, options.markdown, &|role| options.name_of(role))
        );
    }
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn measure(options: &Options, figures: &mut Figures) -> Result<()> {
    let chosen = chosen(options)?;
    allow_many_files()?;
    let mut programs = Programs::find(options.reference.clone(), options.same, options.guard)?;
    if options.backups {
        programs = programs.with_own_build_as_reference();
    }
    if let Some(seconds) = options.endurance {
        let time = Duration::from_secs(seconds);
        return scenario::endurance::run(&programs, &options.dir(), &options.nodes, time);
    }
    print_setting(options, &programs)?;
    turns(options, &programs, &SELF_CHECK, 1, figures)?;
    for scenario in chosen {
        turns(options, &programs, scenario, options.rounds(), figures)?;
    }
    for figure in figures.iter() {
        if !figure.all().all(Measurement::is_finished) {
            // Under a full load this is a result. Under the quick one, something is broken.
            ensure!(!options.quick, "{}: unfinished", figure.meaning.name);
            continue;
        }
        for measurement in figure.all() {
            if !measurement.value.is_finite() || measurement.value <= 0.0 {
                bail!(
                    "{}: invalid measurement {}",
                    figure.meaning.name,
                    measurement.value
                );
            }
            if let (false, Some(time)) = (options.quick, measurement.too_long()) {
                let milliseconds = time.as_millis();
                bail!(
                    "{}: a reply took {milliseconds} ms while others were served",
                    figure.meaning.name
                );
            }
        }
        figure.ratio(Role::OvnIcDb).with_context(|| {
            format!(
                "{}: no measurement for one of the programs",
                figure.meaning.name
            )
        })?;
    }
    Ok(())
}

fn chosen(options: &Options) -> Result<Vec<&'static Scenario>> {
    if options.backups {
        return Ok(vec![&scenario::BACKUPS]);
    }
    let names: Vec<&str> = ALL
        .iter()
        .chain(ON_REQUEST)
        .map(|scenario| scenario.name)
        .collect();
    for name in &options.only {
        if !names.contains(&name.as_str()) {
            bail!(
                "unknown scenario {name}; the scenarios are {}",
                names.join(", ")
            );
        }
    }
    let wanted = |scenario: &&Scenario| {
        if options.guard {
            scenario.name == "zones"
        } else {
            options.only.is_empty() || options.only.iter().any(|name| name == scenario.name)
        }
    };
    let named = ON_REQUEST.iter().filter(|_| !options.only.is_empty());
    Ok(ALL.iter().chain(named).filter(wanted).collect())
}

/// Runs all rounds of one scenario, with its groups of roles in turn.
fn turns(
    options: &Options,
    programs: &Programs,
    scenario: &Scenario,
    rounds: u32,
    figures: &mut Figures,
) -> Result<()> {
    for round in 1..=rounds {
        // The order alternates, as one program may leave work that slows the next.
        let mut groups = scenario.groups.to_vec();
        if round.is_multiple_of(2) {
            groups.reverse();
        }
        for roles in groups {
            if roles.contains(&Role::OvnIcDbDurable) && programs.same() {
                continue;
            }
            let names: Vec<&str> = roles.iter().map(|role| options.name_of(*role)).collect();
            let names = names.join(" and ");
            eprintln!("{} {round}/{rounds}: {names}", scenario.name);
            let mut run = Run {
                programs,
                role: roles[0],
                round,
                dir: options.dir(),
                unix: options.unix,
                span: options.span(),
                sizes: options.sizes(),
                zones: options.zone_sizes(),
                figures,
            };
            (scenario.run)(&mut run).with_context(|| format!("{} with {names}", scenario.name))?;
        }
    }
    Ok(())
}

fn print_setting(options: &Options, programs: &Programs) -> Result<()> {
    let cpus = std::thread::available_parallelism()?;
    let cpu = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .unwrap_or_default();
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let model = model.trim_start_matches([' ', '\t', ':']);
    println!("reference: {}", programs.version(Role::OvsdbServer)?);
    println!("ovn-ic-db: {}", programs.version(Role::OvnIcDb)?);
    println!("In ovsdb-server mode, it runs with --durable=asked unless a row says otherwise.");
    println!(
        "{cpus} CPUs ({model}), Linux {}, {} rounds of {} s, clients on {}{}\n",
        kernel.trim(),
        options.rounds(),
        options.span().counted.as_secs_f64(),
        if options.unix {
            "a Unix socket"
        } else {
            "TCP over loopback"
        },
        if options.quick {
            ", quick: the figures do not show the speed"
        } else {
            ""
        }
    );
    Ok(())
}

/// Raises the limit of open files for this program and the servers. A thousand clients need two thousand sockets.
fn allow_many_files() -> Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    )
    .context("cannot raise the limit of open files")
}
