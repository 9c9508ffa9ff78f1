//! Adds the issues to the listing of `status --all`.

use ic_rows::listing::{Listing, RowsResult, Source};

use crate::analysis::Analysis;

/// Lists the rows and their issues. A database that could not be read leaves its part empty.
pub fn listing_with_issues(northbound: &RowsResult, southbound: &RowsResult) -> Listing {
    let databases = [northbound, southbound].into_iter().flatten();
    let changes = databases.flat_map(|database| &database.rows);
    let mut listing = Listing::new(changes.clone(), northbound.is_ok());
    (listing.northbound, listing.southbound) = (source(northbound), source(southbound));
    let mut analysis = Analysis::default();
    analysis.apply(changes.cloned());
    if northbound.is_err() {
        analysis.set_northbound_unknown();
    }
    let issues = analysis.issues();
    let issues = issues.iter().map(|issue| issue.what.to_string());
    listing.troubles = listing.read_errors().chain(issues).collect();
    listing
}

fn source(result: &RowsResult) -> Source {
    Source {
        remote: result.as_ref().ok().map(|read| read.remote.clone()),
        error: result.as_ref().err().cloned(),
    }
}
