//! The MCP server, which offers commands as tools and earlier runs as resources.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, Implementation,
    ListResourcesResult, ListToolsResult, PaginatedRequestParams, ProgressNotificationParam,
    ReadResourceRequestParams, ReadResourceResponse, ReadResourceResult, Resource, ResourceContents,
    ServerCapabilities, ServerConfig,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::sync::watch::Receiver;

use crate::program::{CommandOutput, Program};
use crate::tools::{COMMANDS, Command};

/// The URI prefix of a run, which is followed by the run's id.
const RUN_URI_PREFIX: &str = "consensus-bench://run/";
/// The maximum number of characters in an answer. Longer answers would waste an assistant's context.
const MAX_ANSWER_CHARS: usize = 20_000;
/// The interval between progress notifications.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
const INSTRUCTIONS: &str = "Benchmarks of consensus protocols on this machine. Call `list` for the names, `run` to measure \
                            (low_load takes seconds), then `recommend` for what to change. Numbers of one run are \
                            comparable with each other; use `compare` for different times.";

pub(crate) struct Server {
    program: Program,
    /// The lock held during a measurement, because concurrent measurements would disturb each other.
    measuring: Arc<Mutex<()>>,
    /// Whether the assistant has disconnected.
    is_disconnected: Receiver<bool>,
}

impl Server {
    pub(crate) fn new(program: Program, is_disconnected: Receiver<bool>) -> Self {
        Server { program, measuring: Arc::default(), is_disconnected }
    }

    /// Returns the lock that is held during a measurement.
    pub(crate) fn measurement_lock(&self) -> Arc<Mutex<()>> {
        self.measuring.clone()
    }

    /// Runs a command, and sends progress notifications if the client asked for them.
    async fn run_command(
        &self,
        line: &[String],
        context: &RequestContext<RoleServer>,
    ) -> std::io::Result<CommandOutput> {
        let started = Instant::now();
        let token = context.meta.get_progress_token();
        let notifications = async {
            let Some(token) = token else { return std::future::pending().await };
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                let seconds = started.elapsed().as_secs_f64();
                let mut notification = ProgressNotificationParam::new(token.clone(), seconds);
                notification.message = Some(format!("{} has run for {seconds:.0} s", line[0]));
                context.peer.notify_progress(notification).await.ok();
            }
        };
        let mut is_disconnected = self.is_disconnected.clone();
        // Stop the command gracefully, so that it saves its results although no client waits for the answer.
        let until = async {
            tokio::select! {
                () = context.ct.cancelled() => {}
                _ = is_disconnected.wait_for(|disconnected| *disconnected) => {}
            }
        };
        tokio::select! {
            finished = self.program.run(line, until) => finished,
            () = notifications => Err(std::io::Error::other("the server stopped waiting for it")),
        }
    }
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        let capabilities = ServerCapabilities::builder().enable_tools().enable_resources().build();
        let itself = Implementation::new("consensus-bench", env!("CARGO_PKG_VERSION"));
        ServerConfig::new(capabilities).with_server_info(itself).with_instructions(INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(COMMANDS.iter().map(Command::to_tool).collect()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let Some(command) = Command::find(&request.name) else {
            return Err(ErrorData::invalid_params(format!("there is no tool `{}`", request.name), None));
        };
        let refused = |why: String| Ok(CallToolResult::error(vec![ContentBlock::text(why)]).into());
        let line = match command.command_line(&request.arguments.unwrap_or_default()) {
            Ok(line) => line,
            Err(why) => return refused(why),
        };
        let measuring = self.measuring.try_lock();
        if command.measures && measuring.is_err() {
            return refused("a measurement is already running; wait for it, or cancel it".into());
        }
        let _measuring = measuring.ok().filter(|_| command.measures);
        match self.run_command(&line, &context).await {
            Ok(finished) => Ok(tool_result(&finished).into()),
            Err(error) => refused(format!("the program can't be run: {error}")),
        }
    }

    async fn list_resources(
        &self,
        _: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        let line = ["history", "list", "--format", "json"].map(String::from);
        let finished = self.run_command(&line, &context).await.map_err(internal_error)?;
        let entries: Value = serde_json::from_str(&finished.output).unwrap_or_default();
        let mut runs: Vec<Resource> = Vec::new();
        for entry in entries.as_array().into_iter().flatten() {
            let text = |name: &str| entry[name].as_str().unwrap_or_default().to_string();
            let uri = format!("{RUN_URI_PREFIX}{}", text("run_id"));
            let what = format!("{} in {}", text("protocol"), text("scenario"));
            match runs.iter_mut().find(|run| run.uri == uri) {
                Some(run) => run.description = run.description.take().map(|known| format!("{known}, {what}")),
                None => runs.push(
                    Resource::new(uri, text("run_id")).with_description(what).with_mime_type("text/plain"),
                ),
            }
        }
        Ok(ListResourcesResult::with_all_items(runs))
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let unknown = || ErrorData::resource_not_found(format!("there is no run {}", request.uri), None);
        // Accept only ids, because `report` would also read a path.
        let is_id = |id: &&str| id.starts_with(|c: char| c.is_ascii_digit()) && !id.contains(['/', '\\']);
        let id = request.uri.strip_prefix(RUN_URI_PREFIX).filter(is_id).ok_or_else(unknown)?;
        let line = ["report", id, "--format", "text"].map(String::from);
        let finished = self.run_command(&line, &context).await.map_err(internal_error)?;
        if finished.code != Some(0) {
            return Err(unknown());
        }
        Ok(ReadResourceResult::new(vec![ResourceContents::text(finished.output, request.uri.clone())]).into())
    }
}

fn internal_error(error: std::io::Error) -> ErrorData {
    ErrorData::internal_error(format!("the program can't be run: {error}"), None)
}

/// Converts a command's output into a tool result of limited length. A verdict is not an error, whatever its exit code.
fn tool_result(finished: &CommandOutput) -> CallToolResult {
    let output = finished.output.trim();
    let errors = finished.errors.trim();
    if output.is_empty() {
        let why = if errors.is_empty() { "it exited without output" } else { errors };
        let text = vec![ContentBlock::text(truncate_middle(why))];
        return if finished.code == Some(0) {
            CallToolResult::success(text)
        } else {
            CallToolResult::error(text)
        };
    }
    let mut text = vec![ContentBlock::text(truncate_middle(output))];
    if finished.code != Some(0) {
        text.push(ContentBlock::text(truncate_middle(errors)));
    }
    CallToolResult::success(text)
}

/// Cuts the middle out of a long text. The end is kept because it holds the summary.
fn truncate_middle(text: &str) -> String {
    let letters = text.chars().count();
    if letters <= MAX_ANSWER_CHARS {
        return text.into();
    }
    let start: String = text.chars().take(MAX_ANSWER_CHARS / 4).collect();
    let end: String = text.chars().skip(letters - MAX_ANSWER_CHARS * 3 / 4).collect();
    format!("{start}\n[… {} characters omitted …]\n{end}", letters - MAX_ANSWER_CHARS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_answers_lose_their_middle() {
        let text = "ä".repeat(MAX_ANSWER_CHARS) + "end";
        let short = truncate_middle(&text);
        assert!(short.ends_with("end") && short.contains("[… 3 characters omitted …]"));
        assert_eq!(truncate_middle("brief"), "brief");
    }
}
