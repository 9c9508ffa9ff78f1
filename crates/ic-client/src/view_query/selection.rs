//! Requests the view of one transit switch, or makes it from the rows if the server cannot.

use ic_protocol::methods::{ExcerptKind, ViewPart};

use super::{NoReply, ViewQuery, ViewReply, rows};
use crate::server_status::query;

impl ViewQuery {
    /// Returns the best view of a switch, or of all. Its selection says if there is no switch of that name. With
    /// `kind`, it may be an excerpt.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn view_of_switch(
        &self,
        switch: Option<&str>,
        kind: Option<ExcerptKind>,
    ) -> Result<ViewReply, NoReply> {
        let part = ViewPart {
            switch: switch.map(str::to_owned),
            excerpt: kind,
            ..ViewPart::default()
        };
        let reply = match self.choose(&part).await? {
            Some((reply, _)) => reply,
            None => self.view_from_rows(None).await?,
        };
        let (Some(switch), None) = (switch, &reply.view.selection) else {
            return Ok(reply);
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
