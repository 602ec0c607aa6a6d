//! Describes what can go wrong on the way to the API server.

use driftkv_commands::error::Failure;
use driftkv_commands::style::one_line;

/// A failure because of what the kubeconfig says.
pub fn unusable(why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("the kubeconfig cannot be used: {}", one_line(&why.to_string()))).hint(
        "`kubectl config get-contexts` lists the contexts. Name one with --context, or a file with --kubeconfig\n\
         or KUBECONFIG.",
    )
}

/// An error with its causes, each named once.
pub fn with_causes(error: &dyn std::error::Error) -> String {
    let mut message = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let text = cause.to_string();
        if !message.contains(&text) {
            message = format!("{message}: {text}");
        }
        source = cause.source();
    }
    one_line(&message)
}
