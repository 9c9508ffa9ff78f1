//! `kept-policy`: tells the operator what follows if Podman has not changed the old container's restart policy.

/// Returns the warning for the policy that stays and for Podman's error, or `None` if that policy does no harm.
pub fn warning(policy: &str, error: &str) -> Option<String> {
    // Podman before 4.3 lacks the whole command.
    let is_too_old = error.contains("unknown flag") || error.contains("unrecognized command");
    let cause = if is_too_old {
        "Podman before 5.1 cannot change it"
    } else {
        error.trim()
    };
    let fact = format!("the old container keeps the restart policy {policy} ({cause})");
    match policy {
        "always" => Some(format!(
            "{fact}, so podman-restart.service would start it beside this server at boot. Note its options (podman \
             inspect ovn-ic-db-old), and remove it:\n  podman rm ovn-ic-db-old\n\
             A rollback must then create it again: docs/user/upgrade.md#create-the-old-container-again"
        )),
        // Only a rollback changes this policy.
        "no" => Some(format!(
            "{fact}, so Podman does not restart it after a failure"
        )),
        _ => (!is_too_old).then_some(fact),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmful_policies_and_unexpected_errors_are_reported() {
        let old = "Error: unknown flag: --restart\nSee 'podman update --help'";
        assert_eq!(warning("unless-stopped", old), None);
        assert_eq!(
            warning("on-failure", "Error: unrecognized command `podman update`"),
            None
        );
        for (policy, error, expected) in [
            (
                "always",
                old,
                "\n  podman rm ovn-ic-db-old\nA rollback must then create it again",
            ),
            ("always", "Error: disk full", "podman rm"),
            ("no", old, "does not restart it"),
            ("on-failure", "Error: disk full\n", "(Error: disk full)"),
        ] {
            let said = warning(policy, error).unwrap_or_default();
            assert!(said.contains(expected) && !said.contains("flag"), "{said}");
        }
    }
}
