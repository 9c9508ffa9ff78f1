//! `ovn-ic-db config check`: says whether the next start would succeed, and what it would change.

pub mod changes;
mod refused_zones;
pub mod running;

use std::ffi::OsString;
use std::process::ExitCode;

use ic_schemas::IcDatabase;
use ic_settings::config::{Config, PRESET, check_spelling, with_values};
use ic_settings::directories::Directories;
use ic_settings::directories::choice::choose;
use ic_settings::directories::host_data::HostFiles;
use ic_settings::file::Values;
use ic_settings::misspelled::UnknownVariable;
use ic_settings::startup::Setting;
use ic_settings::variables::{PROCESS_VARIABLES, ignored_tls_limits};
use ic_settings::{Environment, RunFlags, SettingError, Settings};
use ovsdb_daemon::program;
use ovsdb_util::text;

use super::run::PROGRAM;
use crate::command_line::ConfigCommand;
use crate::lock_file;
use crate::preflight::files::ExistingFile;
use crate::preflight::{self, Predecessor};

/// What would happen at the next start.
#[derive(Debug, Default)]
pub struct Forecast {
    pub warnings: Vec<String>,
    /// Reasons for which the server would exit.
    pub errors: Vec<String>,
    /// A certificate that has expired or is not valid yet. The server would start, but only plaintext would work.
    pub expiry: Option<String>,
    /// Whether a server runs that the next one would replace.
    pub has_predecessor: bool,
    /// Whether the settings themselves are valid.
    is_valid: bool,
    /// The differences from the running server, or `None` if no server has told its settings.
    pub changes: Option<Vec<String>>,
}

/// The inputs of the next start.
pub struct NextStart<'a> {
    pub flags: &'a RunFlags,
    pub variables: &'a dyn Fn(&str) -> Option<OsString>,
    /// Those of the variables that are no settings, but look like it.
    pub unknown: Vec<UnknownVariable>,
    pub config: Option<&'a Config>,
    /// Whether the caller knows of a server that will stop first, even if it does not reply.
    pub replaces_server: bool,
}

pub fn main(ConfigCommand::Check(flags): &ConfigCommand) -> ExitCode {
    let invalid = ExitCode::from(SettingError::EXIT_STATUS);
    let selection = match Config::select(flags, &Environment::of_process()) {
        Ok(selection) => selection,
        Err(error) => return program::fail(&error.to_string(), invalid),
    };
    let config = selection.config.as_ref();
    let source = config.map_or("none".to_owned(), |it| text::path(&it.path));
    program::print(&format!("Settings file: {source}\n"));
    let start = NextStart {
        flags,
        variables: &|name| std::env::var_os(name),
        unknown: UnknownVariable::all(std::env::vars_os()),
        config,
        replaces_server: false,
    };
    let forecast = start.forecast();
    forecast.print();
    match forecast.changes.as_deref() {
        None if forecast.is_valid => program::print("No running server has told its settings.\n"),
        Some([]) => program::print("The running server has the same settings.\n"),
        _ => ExitCode::SUCCESS,
    };
    if let Some(expiry) = forecast
        .expiry
        .as_ref()
        .filter(|_| forecast.errors.is_empty())
    {
        program::print("After the next start, only connections without TLS would work.\n");
        return program::fail(expiry, ExitCode::FAILURE);
    }
    if forecast.errors.is_empty() {
        return program::print("The next start would succeed.\n");
    }
    program::print("The next start would fail.\n");
    if forecast.is_valid {
        ExitCode::FAILURE
    } else {
        invalid
    }
}

impl Forecast {
    /// Prints the changes, and on standard error the warnings and errors.
    pub fn print(&self) {
        changes::print(
            "Differences from the running server:",
            self.changes.as_deref().unwrap_or_default(),
        );
        let warnings = self.warnings.iter().map(|it| format!("warning: {it}"));
        for message in warnings.chain(self.errors.iter().cloned()) {
            program::fail(&message, ExitCode::FAILURE);
        }
    }
}

impl NextStart<'_> {
    pub fn forecast(&self) -> Forecast {
        let mut forecast = Forecast::default();
        if let Err(error) = self.examine(&mut forecast) {
            forecast.errors.extend(error.lines().map(str::to_owned));
        }
        forecast
    }

    /// Fills in the forecast. Fails for an invalid setting.
    fn examine(&self, forecast: &mut Forecast) -> Result<(), String> {
        let mut applied = Values::new();
        if let Some(config) = self.config {
            config.check_syntax().map_err(|it| it.to_string())?;
            applied = config.below(self.flags, &Environment::new(self.variables));
        }
        let lookup = |name: &str| {
            applied
                .get(name)
                .map(OsString::from)
                .or_else(|| (self.variables)(name))
        };
        let environment = Environment::new(&lookup);
        let all = Setting::all(self.flags, &environment);
        check_spelling(self.config, &self.unknown, &all).map_err(|it| it.to_string())?;
        let of_file = self.config.into_iter().flat_map(Config::warnings);
        let of_variables = self.unknown.iter().map(UnknownVariable::warning);
        forecast.warnings.extend(of_file.chain(of_variables));
        forecast.warnings.extend(ignored_tls_limits(self.variables));
        let settings = Settings::for_this_machine(self.flags, &environment).map_err(|error| {
            self.config
                .map_or(error.to_string(), |it| it.locate(&error, &applied))
        })?;
        forecast.is_valid = true;
        forecast
            .warnings
            .extend([environment.warnings(), settings.warnings.clone()].concat());

        let run_directory =
            Directories::look_for_run(settings.directories.run.clone(), &environment);
        let running = running::settings(&run_directory);
        let variables = Environment::new(self.variables);
        let choice = choose(self.flags, &variables, self.config, &HostFiles::read);
        let choice = choice.map_err(|it| it.to_string())?;
        let directory = Directories::look_for_databases(choice.named(), &environment);
        let files = ExistingFile::all(&directory);
        let mut running_settings = None;
        if let Some(running) = running {
            let mut before = given(&running.settings, &running.file_values);
            let mut after = given(&all, &applied);
            running_settings =
                with_values(&before, |it| Settings::resolve(&RunFlags::default(), it)).ok();
            // A shell on the host lacks the variable that the image or the service will set again.
            if lookup(PRESET.0).is_none() && before.get(PRESET.0).is_some_and(|it| it == PRESET.1) {
                before.remove(PRESET.0);
            }
            before.insert("program".to_owned(), running.program);
            after.insert("program".to_owned(), PROGRAM.to_owned());
            forecast.changes = Some(changes::between(&before, &after));
        }
        let file = directory.join(Directories::database_name(IcDatabase::Southbound));
        let predecessor = match &running_settings {
            Some(settings) => Predecessor::Known(settings),
            None if self.replaces_server || !matches!(lock_file::holder(&file), Ok(None)) => {
                Predecessor::Unknown
            }
            None => Predecessor::None,
        };
        running::resolve_names(
            settings
                .cluster
                .iter()
                .flat_map(|it| it.nodes.all.iter().chain([&it.nodes.own])),
        );
        let found = preflight::check(&settings, &choice, &environment, &files, predecessor);
        forecast.warnings.extend(found.warnings);
        if found.errors.is_empty() {
            let starts = refused_zones::Starts {
                next: &settings,
                running: running_settings.as_ref(),
            };
            forecast
                .warnings
                .extend(refused_zones::warnings(&starts, &files, &run_directory));
        }
        forecast.errors = found.errors;
        forecast.expiry = found.expiry;
        forecast.has_predecessor = !matches!(predecessor, Predecessor::None);
        Ok(())
    }
}

/// Returns the settings that are not defaults, and the file's variables for the process.
fn given(settings: &[Setting], of_file: &Values) -> Values {
    let mut values = of_file.clone();
    values.retain(|name, _| PROCESS_VARIABLES.contains(&&**name));
    values.extend(Setting::given(settings));
    values
}
