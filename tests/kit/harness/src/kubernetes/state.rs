//! The state of the API server: pods, token, behaviour and received requests.

use std::collections::BTreeMap;
use std::time::Instant;

use serde_json::{Value, json};

use super::http::Request;

/// The labels of one pod.
pub(super) type Labels = BTreeMap<String, String>;

/// The behaviour of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behaviour {
    /// It replies normally.
    #[default]
    Well,
    /// It replies to every request with this status.
    Refuses(u16),
    /// It replies with status 429, and asks the client to wait for this number of seconds.
    Busy(u16),
    /// It executes requests, and never replies.
    Hangs,
    /// It executes requests, and closes the connection without a reply.
    Closes,
    /// It replies with JSON that is not an object of the API.
    Babbles,
    /// It reports success, but does not change the labels.
    Ignores,
}

/// A received request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The method, `GET` or `PATCH`.
    pub method: String,
    /// The name of the pod.
    pub pod: String,
    /// The status of the reply, or 0 if there was none.
    pub code: u16,
    /// The time at which it was received.
    pub time: Instant,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) namespace: String,
    pub(super) token: String,
    pub(super) pods: BTreeMap<String, Labels>,
    pub(super) behaviour: Behaviour,
    pub(super) seen: Vec<Seen>,
    /// The invalid requests of clients.
    pub(super) complaints: Vec<String>,
}

impl State {
    /// Executes a request. Returns the status and the body of the reply.
    pub(super) fn serve(&mut self, request: &Request) -> (u16, Value) {
        let prefix = format!("/api/v1/namespaces/{}/pods/", self.namespace);
        let Some(pod) = request.path().strip_prefix(&prefix).map(str::to_owned) else {
            self.complain(request, "not the path of a pod");
            return failure(404, "NotFound");
        };
        let (code, answer) = self.decide(request, &pod);
        self.seen.push(Seen {
            method: request.method.clone(),
            pod,
            time: Instant::now(),
            code: if self.behaviour == Behaviour::Hangs {
                0
            } else {
                code
            },
        });
        (code, answer)
    }

    fn decide(&mut self, request: &Request, pod: &str) -> (u16, Value) {
        if request.header("authorization") != format!("Bearer {}", self.token) {
            return failure(401, "Unauthorized");
        }
        if let Behaviour::Refuses(code) = self.behaviour {
            return failure(code, "Whatever");
        }
        if let Behaviour::Busy(_) = self.behaviour {
            return failure(429, "TooManyRequests");
        }
        let Some(labels) = self.pods.get(pod) else {
            return failure(404, "NotFound");
        };
        let mut labels = labels.clone();
        match request.method.as_str() {
            "GET" => {}
            "PATCH" => {
                if let Err(complaint) = apply(request, &mut labels) {
                    self.complain(request, &complaint);
                    return failure(422, "Invalid");
                }
                if self.behaviour != Behaviour::Ignores {
                    self.pods.insert(pod.to_owned(), labels.clone());
                } else {
                    labels = self.pods[pod].clone();
                }
            }
            _ => {
                self.complain(request, "method without permission");
                return failure(403, "Forbidden");
            }
        }
        let answer = json!({
            "kind": "PartialObjectMetadata",
            "apiVersion": "meta.k8s.io/v1",
            "metadata": {"name": pod, "namespace": self.namespace, "labels": labels},
        });
        (200, answer)
    }

    fn complain(&mut self, request: &Request, what: &str) {
        let body = String::from_utf8_lossy(&request.body);
        let (method, target) = (&request.method, &request.target);
        self.complaints
            .push(format!("{method} {target} {body}: {what}"));
    }
}

/// Applies a merge patch. It may only change the labels.
fn apply(request: &Request, labels: &mut Labels) -> Result<(), String> {
    let kind = request.header("content-type");
    if kind != "application/merge-patch+json" {
        return Err(format!("content type {kind}"));
    }
    let patch: Value = serde_json::from_slice(&request.body).map_err(|error| error.to_string())?;
    let set: Labels = serde_json::from_value(patch["metadata"]["labels"].clone())
        .map_err(|error| error.to_string())?;
    if patch != json!({"metadata": {"labels": set}}) {
        return Err("the patch changes more than labels".to_owned());
    }
    for (name, value) in set {
        if !["ovn-ic-nb-leader", "ovn-ic-sb-leader"].contains(&name.as_str())
            || !["true", "false"].contains(&value.as_str())
        {
            return Err(format!("unexpected label {name}={value}"));
        }
        labels.insert(name, value);
    }
    Ok(())
}

fn failure(code: u16, reason: &str) -> (u16, Value) {
    let answer = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": format!("the test answers {code}"), "reason": reason, "code": code,
    });
    (code, answer)
}
