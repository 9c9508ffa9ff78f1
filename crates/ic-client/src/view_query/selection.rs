//! Requests the view of one transit switch, or makes it from the rows if the server cannot.

use ic_protocol::methods::ViewPart;
use ic_schemas::IcDatabase;

use super::{NoReply, ViewQuery, ViewReply, rows};
use crate::server_status::query;

impl ViewQuery {
    /// Returns the best view of a switch, or of all. Its selection says if there is no switch of that name.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn view_of_switch(&self, switch: Option<&str>) -> Result<ViewReply, NoReply> {
        let Some(switch) = switch else {
            return self.view(None).await;
        };
        let servers = self.servers.of(IcDatabase::Southbound);
        let part = ViewPart::Switch(switch.to_owned());
        let reply = match self.server_view(servers, Some(&part)).await? {
            Some(reply) if reply.view.selection.is_some() => return Ok(reply),
            Some(whole) => whole,
            None => self.view(None).await?,
        };
        let replies = query::query_all(&self.servers, self.limit).await;
        let mut rows = rows::read_both(&self.servers, &replies, self.limit).await;
        if reply.server.is_none() {
            rows::publish_withheld(&mut rows);
        }
        let view = rows::select(reply.view, rows, switch).map_err(NoReply::Rows)?;
        Ok(ViewReply { view, ..reply })
    }
}
