//! A substitute for the host's network, because a server on the real one would expose its databases to other machines.

use anyhow::Result;

use super::artifacts::base_image;
use super::docker::Container;
use super::sandbox::Sandbox;

/// The network of an idle container, which has only a loopback device.
#[derive(Debug)]
pub struct HostNetwork {
    holder: Container,
}

impl HostNetwork {
    /// Creates the network. The sandbox removes it.
    ///
    /// # Errors
    /// If the container does not start.
    pub fn new(sandbox: &Sandbox) -> Result<Self> {
        let command = [&base_image("bookworm-ovn")?, "sleep", "infinity"];
        let holder = sandbox.run("host", &["--network=none"], &command)?;
        Ok(Self { holder })
    }

    /// Returns the network mode that replaces `host` for Docker and Compose.
    #[must_use]
    pub fn mode(&self) -> String {
        format!("container:{}", self.holder.name)
    }

    /// Returns the option that replaces `--net-host` for `ctr run`.
    ///
    /// # Errors
    /// If the container is gone.
    pub fn ctr_option(&self) -> Result<String> {
        let pid = self.holder.inspect(".State.Pid")?;
        Ok(format!("--with-ns=network:/proc/{pid}/ns/net"))
    }

    /// Waits until a client on this host finds the default transit switch on the default port.
    ///
    /// # Errors
    /// If it never does.
    pub fn wait_for_transit_switch(&self) -> Result<()> {
        let line = "ovn-ic-nbctl --db=tcp:127.0.0.1:6645 ts-list | grep -F '(ts)'";
        self.holder.wait_for(&["sh", "-c", line]).map(drop)
    }

    /// Requests a path from the image's HTTP port on this host, and returns the whole reply.
    ///
    /// # Errors
    /// If nothing listens there.
    pub fn http_get(&self, path: &str) -> Result<String> {
        let request = format!(r"printf 'GET {path} HTTP/1.0\r\n\r\n'");
        let line = format!("exec 3<>/dev/tcp/127.0.0.1/6649 && {request} >&3 && cat <&3");
        self.holder.exec(&["bash", "-c", &line])
    }
}
