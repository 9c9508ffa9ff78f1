//! The control socket for `ovs-appctl`: JSON-RPC requests with a command as the method and strings as
//! parameters. Each reply is one string (ovs-appctl(8)).

pub mod cluster_control;
pub mod coverage;
pub mod file_form_control;
mod format;
pub mod performance;
pub mod server_commands;
mod serving;
mod statistics_commands;
pub mod table_log_control;
pub mod vlog;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use ovsdb::json::{Json, write};
use ovsdb::jsonrpc::{Message, envelope};
use ovsdb_util::counters::Counter;

use format::{ReplyFormat, requested_format};

pub use serving::serve;

/// The output of a command: the text of the result or of the error.
pub type CommandOutput = Result<String, String>;
type PendingOutput = Pin<Box<dyn Future<Output = CommandOutput> + Send>>;

struct Command {
    /// Description of the arguments. `None` hides the command from `list-commands`.
    usage: Option<String>,
    min_args: usize,
    max_args: usize,
    /// Function that returns whether the command is available. If not, it is unknown.
    offered: Availability,
    handler: Box<dyn Fn(Vec<String>) -> PendingOutput + Send + Sync>,
}

type Availability = Arc<dyn Fn() -> bool + Send + Sync>;

/// The commands of a control socket. `list-commands` is always among them.
pub struct Commands {
    commands: BTreeMap<String, Command>,
    counters: Arc<ControlCounters>,
}

#[derive(Debug, Default)]
pub struct ControlCounters {
    /// Number of requests received.
    pub received: Counter,
    /// Number of replies sent.
    pub replied: Counter,
}

impl std::fmt::Debug for Commands {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.commands.keys()).finish()
    }
}

impl Commands {
    /// Creates the standard commands. `version` is the output of the command `version`, for example
    /// `ovsdb-server ... 1.0`.
    pub fn new(version: &str) -> Commands {
        let mut commands = Commands {
            commands: BTreeMap::new(),
            counters: Arc::default(),
        };
        let version = version.to_owned();
        commands.register("list-commands", Some(""), 0, 0, |_| async {
            Ok(String::new())
        });
        commands.register("version", Some(""), 0, 0, move |_| {
            std::future::ready(Ok(version.clone()))
        });
        let usage = Some("[--format text|json]");
        commands.register("set-options", usage, 1, 2, |arguments| {
            let checked = requested_format(&arguments);
            std::future::ready(checked.map(|_| String::new()))
        });
        commands
    }

    /// Adds or replaces a command. `usage` describes its arguments; `None` hides it. `usize::MAX` as `max_args`
    /// means no limit.
    pub fn register<F, R>(
        &mut self,
        name: &str,
        usage: Option<&str>,
        min_args: usize,
        max_args: usize,
        handler: F,
    ) where
        F: Fn(Vec<String>) -> R + Send + Sync + 'static,
        R: Future<Output = CommandOutput> + Send + 'static,
    {
        let handler = Box::new(move |args| -> PendingOutput { Box::pin(handler(args)) });
        let usage = usage.map(str::to_owned);
        self.commands.insert(
            name.to_owned(),
            Command {
                usage,
                min_args,
                max_args,
                offered: Arc::new(|| true),
                handler,
            },
        );
    }

    pub fn counters(&self) -> &Arc<ControlCounters> {
        &self.counters
    }

    /// Makes a command available only while `offered` returns true.
    pub fn offer_while(&mut self, name: &str, offered: Arc<dyn Fn() -> bool + Send + Sync>) {
        if let Some(command) = self.commands.get_mut(name) {
            command.offered = offered;
        }
    }

    pub async fn execute(&self, name: &str, params: Json<'_>) -> CommandOutput {
        let command = self.commands.get(name);
        let Some(command) = command.filter(|command| (command.offered)()) else {
            return Err(format!(
                "\"{name}\" is not a valid command (use \"list-commands\" to see a list of valid commands)"
            ));
        };
        if params.len() < command.min_args {
            return Err(format!(
                "\"{name}\" command requires at least {} arguments",
                command.min_args
            ));
        }
        if params.len() > command.max_args {
            return Err(format!(
                "\"{name}\" command takes at most {} arguments",
                command.max_args
            ));
        }
        let args: Option<Vec<String>> = params
            .elements()
            .map(|arg| arg.string().map(|s| s.into_owned()))
            .collect();
        let Some(args) = args else {
            return Err(format!("\"{name}\" command has non-string argument"));
        };
        if name == "list-commands" {
            return Ok(self.list());
        }
        (command.handler)(args).await
    }

    /// Executes a request and returns the reply.
    ///
    /// # Errors
    /// If the message is not a request. The connection must be closed then.
    pub async fn answer(&self, request: Json<'_>) -> Result<Vec<u8>, String> {
        self.answer_in(request, &mut ReplyFormat::default()).await
    }

    /// Executes a request like [`answer`](Self::answer), with the reply in the client's format. `set-options`
    /// changes that.
    async fn answer_in(
        &self,
        request: Json<'_>,
        format: &mut ReplyFormat,
    ) -> Result<Vec<u8>, String> {
        let Message::Request { method, params, id } = Message::parse(request)? else {
            return Err("received an unexpected message".to_owned());
        };
        self.counters.received.increment();
        let text = |json: Json<'_>| String::from_utf8_lossy(json.source()).into_owned();
        tracing::debug!("received request {method}{}, id={}", text(params), text(id));
        let answer = self.execute(&method, params).await;
        if method == "set-options" && answer.is_ok() {
            let arguments = params.elements().filter_map(Json::string);
            let arguments: Vec<String> = arguments.map(|text| text.into_owned()).collect();
            *format = requested_format(&arguments)?.unwrap_or(*format);
        }
        self.counters.replied.increment();
        let (outcome, body) = match &answer {
            Ok(body) => ("success", body),
            Err(body) => ("error", body),
        };
        tracing::debug!("replying with {outcome}, id={}: {body:?}", text(id));
        let mut out = Vec::new();
        match answer {
            Ok(text) => envelope::reply(&mut out, id.source(), |out| match format {
                ReplyFormat::Text => write::string(out, &ovsdb_util::text::lines(&line(text))),
                ReplyFormat::Json => {
                    out.extend_from_slice(b"{\"reply\":");
                    write::string(out, &text);
                    out.extend_from_slice(b",\"reply-format\":\"plain\"}");
                }
            }),
            Err(text) => envelope::error_reply(&mut out, id.source(), |out| {
                write::string(out, &ovsdb_util::text::lines(&line(text)));
            }),
        }
        Ok(out)
    }

    fn list(&self) -> String {
        let mut text = String::from("The available commands are:\n");
        for (name, command) in &self.commands {
            if let Some(usage) = &command.usage
                && (command.offered)()
            {
                text.push_str(&format!("  {name:<23} {usage}\n"));
            }
        }
        text
    }
}

/// Adds a newline unless the text is empty or ends with one, as `ovs-appctl` prints it unchanged.
fn line(mut text: String) -> String {
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text
}
