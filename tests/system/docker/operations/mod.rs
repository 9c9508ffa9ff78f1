//! The manual's tasks, typed on hosts with containers of the image. A test sets the scene, follows sections, and looks
//! at what has become of the data. What is typed is in docs/user alone.

mod disasters;
mod everyday;
mod moves;
mod single_node;
mod tls;

use anyhow::{Result, ensure};
use test_harness::manual::{Site, steps};

fn prepared_hosts() -> Result<Site> {
    let site = Site::new()?;
    site.follow("install.md#prepare-a-host")?;
    let spare = &steps("install.md#prepare-a-host")?[0].command;
    let (status, said) = site.run('D', spare)?;
    ensure!(status == Some(0), "{said}");
    Ok(site)
}

fn three_nodes() -> Result<Site> {
    let site = prepared_hosts()?;
    site.follow("install.md#start-three-nodes")?;
    Ok(site)
}
