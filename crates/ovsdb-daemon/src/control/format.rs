//! The reply format, which a client can choose (ovs-appctl(8), `--format`).

/// The format of replies: plain text, or wrapped in JSON.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ReplyFormat {
    #[default]
    Text,
    Json,
}

/// Returns the format that `set-options` requests, or `None` if it requests none.
pub(crate) fn requested_format(arguments: &[String]) -> Result<Option<ReplyFormat>, String> {
    let mut requested = None;
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        if argument == "--" {
            break;
        }
        let Some(option) = argument.strip_prefix("--") else {
            continue;
        };
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (option, None),
        };
        // Like getopt_long(3), this accepts a prefix of the name.
        if !"format".starts_with(name) {
            return Err(format!("unrecognized option '--{name}'"));
        }
        let value = value.or_else(|| arguments.next().map(String::as_str));
        requested = match value {
            Some("json") => Some(ReplyFormat::Json),
            Some("text") => Some(ReplyFormat::Text),
            Some(other) => return Err(format!("option format has invalid value {other}")),
            None => return Err("option '--format' requires an argument".to_owned()),
        };
    }
    Ok(requested)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_match_ovs_appctl() {
        let requested = |arguments: &[&str]| {
            let arguments: Vec<String> = arguments.iter().map(|a| (*a).to_owned()).collect();
            requested_format(&arguments)
        };
        assert_eq!(
            requested(&["--format", "json"]),
            Ok(Some(ReplyFormat::Json))
        );
        assert_eq!(requested(&["--format=text"]), Ok(Some(ReplyFormat::Text)));
        assert_eq!(requested(&["a"]), Ok(None));
        for (arguments, error) in [
            (
                &["--format", "xml"][..],
                "option format has invalid value xml",
            ),
            (&["--foo"], "unrecognized option '--foo'"),
            (&["--format"], "option '--format' requires an argument"),
        ] {
            assert_eq!(requested(arguments), Err(error.to_owned()));
        }
    }
}
