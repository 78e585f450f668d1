//! Stores results by calling a tool of another MCP server.

use std::io::Read;

use rmcp::ServiceExt;
use rmcp::model::{CallToolRequestParams, JsonObject};
use rmcp::transport::TokioChildProcess;
use serde_json::Value;
use tokio::process::Command;

/// Executes the JSON request on standard input. The request holds a shell command that starts the server, the name of a
/// tool, and the arguments for each call of that tool.
pub(crate) async fn store() -> Result<(), Box<dyn std::error::Error>> {
    let mut text = String::new();
    std::io::stdin().read_to_string(&mut text)?;
    let order: Value = serde_json::from_str(&text)?;
    let word =
        |name: &str| order[name].as_str().map(String::from).ok_or(format!("the request has no {name}"));
    let shell = word("command")?;
    let tool = word("tool")?;
    let mut command = Command::new("sh");
    command.args(["-c", &format!("exec {shell}")]);
    let server =
        ().serve(TokioChildProcess::new(command)?).await.map_err(|error| format!("`{shell}`: {error}"))?;
    let tools = server.list_all_tools().await?;
    if !tools.iter().any(|known| known.name == tool) {
        let known: Vec<&str> = tools.iter().map(|known| &*known.name).collect();
        return Err(format!("`{shell}` has no tool `{tool}`; available: {}", known.join(", ")).into());
    }
    for arguments in order["arguments"].as_array().into_iter().flatten() {
        let arguments: JsonObject = arguments.as_object().cloned().unwrap_or_default();
        let key =
            arguments.values().filter_map(Value::as_str).find(|text| text.starts_with("benchmark_results_"));
        let key = key.unwrap_or("an entry").to_string();
        let stored =
            server.call_tool(CallToolRequestParams::new(tool.clone()).with_arguments(arguments)).await?;
        if stored.is_error == Some(true) {
            return Err(format!("`{tool}` refused {key}: {}", serde_json::to_string(&stored.content)?).into());
        }
        println!("stored: {key}");
    }
    server.cancel().await?;
    Ok(())
}
