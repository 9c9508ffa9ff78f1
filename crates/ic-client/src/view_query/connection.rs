//! A connection on which a command asks for the view, and then for what else it needs from the same server.

use ic_protocol::compression::unpack;
use ic_protocol::methods::{INTERCONNECTION, UNKNOWN_PARAMETERS, ViewPart};
use ic_view::view::View;
use ovsdb::jsonrpc::limits::DEFAULT_MAX_REPLY;
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client};
use serde_json::{Value, json};

/// A connection to the southbound port of a server. It has no timeouts: callers set them.
#[derive(Debug)]
pub struct ViewConnection {
    pub(super) server: Address,
    client: Client,
    /// Whether results are requested compressed. A Unix socket would gain nothing, and 0.12.0 would reject the request.
    compresses: bool,
    /// Whether the command has waited for other servers since the last reply, and so may have missed an inactivity probe.
    pub(super) has_waited: bool,
}

impl ViewConnection {
    pub(super) async fn open(server: &Address) -> Result<ViewConnection, CallError> {
        Ok(ViewConnection {
            client: Client::connect(server).await?,
            server: server.clone(),
            compresses: !matches!(server, Address::Unix(_)),
            has_waited: false,
        })
    }

    /// Returns a part of the view. A server of 0.12.0 gives its whole view in the place of a switch's, or of an excerpt.
    ///
    /// # Errors
    /// [`CallError::UnknownMethod`] if the server has no view that this version can read.
    pub async fn view(&mut self, part: &ViewPart) -> Result<View, CallError> {
        self.view_noting_fallback(part, || {}).await
    }

    /// Like [`ViewConnection::view`]. Calls `on_fallback` if the server has rejected the request, and is asked again.
    pub(super) async fn view_noting_fallback(
        &mut self,
        part: &ViewPart,
        on_fallback: impl FnOnce(),
    ) -> Result<View, CallError> {
        let mut reply = self.call(INTERCONNECTION, json!(part)).await;
        if matches!(&reply, Err(error) if error.to_string().contains(UNKNOWN_PARAMETERS)) {
            on_fallback();
            self.compresses = false;
            let known = ViewPart {
                zone: part.zone.clone(),
                ..ViewPart::default()
            };
            reply = self.call(INTERCONNECTION, json!(known)).await;
        }
        // Another version of ovn-ic-db may have another format.
        serde_json::from_slice(&reply?).map_err(|_| CallError::UnknownMethod)
    }

    /// Calls a method that only reads, and whose parameter is an object that takes `gzip`. Returns the result as JSON text.
    ///
    /// # Errors
    /// If the server replies with an error, or if the connection fails.
    pub async fn call(&mut self, method: &str, mut parameter: Value) -> Result<Vec<u8>, CallError> {
        if self.compresses {
            parameter["gzip"] = json!(true);
        }
        let params = if parameter == json!({}) {
            json!([])
        } else {
            json!([parameter])
        };
        let params = params.to_string();
        let mut reply = self.client.call(method, &params).await;
        if std::mem::take(&mut self.has_waited)
            && matches!(reply, Err(CallError::Closed | CallError::Io(_)))
        {
            self.client = Client::connect(&self.server).await?;
            reply = self.client.call(method, &params).await;
        }
        unpack(reply?, DEFAULT_MAX_REPLY).map_err(|error| CallError::Protocol(error.to_string()))
    }
}
