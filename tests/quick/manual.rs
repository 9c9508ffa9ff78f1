//! Checks the manual as a whole: its links must be valid, and a test must run each of its procedures.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use test_harness::manual::{anchor, root, sections, steps};

/// Returns the text files in a directory of the repository, and with `recursive` those below it.
fn texts(directory: &Path, recursive: bool) -> Result<Vec<(PathBuf, String)>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(root().join(directory))? {
        let path = entry?.path();
        if !path.is_dir() {
            all.extend(fs::read_to_string(&path).ok().map(|text| (path, text)));
        } else if recursive {
            all.extend(texts(&path, true)?);
        }
    }
    Ok(all)
}

/// Checks that a link such as `../a.md#b` leads from a page to a file and a heading.
fn check_link(page: &Path, link: &str) -> Result<()> {
    let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => page.to_owned(),
        _ => page.with_file_name(file),
    };
    ensure!(target.exists(), "no such file");
    if !wanted.is_empty() {
        let text = fs::read_to_string(target)?;
        let mut headings = text.lines().filter(|line| line.starts_with('#'));
        let is_there = headings.any(|it| anchor(it.trim_start_matches(['#', ' '])) == wanted);
        ensure!(is_there, "no such heading");
    }
    Ok(())
}

#[test]
fn links_of_all_pages_lead_to_files_and_headings() -> Result<()> {
    let mut broken = Vec::new();
    let pages = [texts(Path::new("docs"), true)?, texts(&root(), false)?].concat();
    for (page, text) in &pages {
        if page.extension().is_none_or(|extension| extension != "md") {
            continue;
        }
        for rest in text.split("](").skip(1) {
            let (link, _) = rest.split_once(')').context("a link without an end")?;
            if let (false, Err(error)) = (link.starts_with("https://"), check_link(page, link)) {
                broken.push(format!("{}: {link}: {error}", page.display()));
            }
        }
    }
    ensure!(broken.is_empty(), "{broken:#?}");
    Ok(())
}

#[test]
fn pages_that_messages_alerts_and_comments_name_exist() -> Result<()> {
    let (mut broken, mut count) = (Vec::new(), 0);
    for directory in ["crates", "docker", "packaging", "tests"] {
        for (file, text) in texts(Path::new(directory), true)? {
            let words = text.split(|it: char| !it.is_alphanumeric() && !"/-_.#".contains(it));
            let links = words.filter_map(|word| Some(&word[word.find("docs/")?..]));
            for link in links.filter(|link| link.contains(".md")) {
                count += 1;
                if let Err(error) = check_link(&root().join("any"), link.trim_end_matches('.')) {
                    broken.push(format!("{}: {link}: {error}", file.display()));
                }
            }
        }
    }
    ensure!(count > 0 && broken.is_empty(), "{broken:#?}");
    Ok(())
}

/// Kube-OVN v1.17 has replaced all commands of its plugin, so none of them works with every release.
#[test]
fn no_page_or_message_has_a_command_of_kube_ovns_plugin() -> Result<()> {
    for directory in ["crates", "docker", "docs", "packaging"] {
        for (file, text) in texts(Path::new(directory), true)? {
            ensure!(!text.contains("kubectl ko "), "{}", file.display());
        }
    }
    Ok(())
}

#[test]
fn each_procedure_is_followed_by_a_test() -> Result<()> {
    let mut tests = texts(Path::new("tests/system"), true)?;
    tests.extend(texts(Path::new("tests/soak/kubernetes"), false)?);
    tests.extend(texts(Path::new("tests/soak/publisher"), false)?);
    for (page, _) in texts(Path::new("docs/user"), false)? {
        let name = page.file_name().and_then(|name| name.to_str());
        for section in sections(name.context("UTF-8")?)? {
            let quoted = format!("{:?}", section.link);
            let mut others = tests.iter().filter(|(it, _)| !it.ends_with(file!()));
            ensure!(
                others.any(|(_, test)| test.contains(&quoted)),
                "no test follows {quoted}"
            );
        }
    }
    Ok(())
}

#[test]
fn readme_starts_the_server_as_the_tutorial_does() -> Result<()> {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let readme = words(&fs::read_to_string(root().join("README.md"))?);
    for step in steps("kube-ovn.md#start-the-server")? {
        ensure!(readme.contains(&words(&step.command)), "{}", step.command);
    }
    Ok(())
}
