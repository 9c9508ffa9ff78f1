//! The checks at the end of a transaction, in the same order as in `ovsdb-server`.

use ovsdb::{ColumnId, Error, Uuid};

use crate::changes::Changes;
use crate::draft::Draft;
use crate::version::Version;
use crate::{references, unique};

/// Checks a draft and returns it as a version, with new `_version`s in modified rows, unless a record has set them.
pub(crate) fn commit(
    draft: Draft,
    new_uuid: &mut dyn FnMut() -> Uuid,
) -> Result<(Version, Changes), Error> {
    commit_reviewed(draft, new_uuid, &|_| Ok(()))
}

/// Like [`commit`], with one more step between the checks of references and of indexes.
pub(crate) fn commit_reviewed(
    draft: Draft,
    new_uuid: &mut dyn FnMut() -> Uuid,
    review: &dyn Fn(&mut Draft) -> Result<(), Error>,
) -> Result<(Version, Changes), Error> {
    finish(draft, Some(new_uuid), review)
}

/// Like [`commit`], but keeps the rows' `_version`s, which another server has generated.
pub(crate) fn commit_as_given(draft: Draft) -> Result<(Version, Changes), Error> {
    finish(draft, None, &|_| Ok(()))
}

fn finish(
    mut draft: Draft,
    mut new_uuid: Option<&mut dyn FnMut() -> Uuid>,
    review: &dyn Fn(&mut Draft) -> Result<(), Error>,
) -> Result<(Version, Changes), Error> {
    let schema = draft.version.schema().clone();
    draft.drop_unchanged();
    if !draft.touched.is_empty() {
        references::check_references(&mut draft)?;
        draft.drop_unchanged();
    }
    review(&mut draft)?;
    if draft.touched.is_empty() {
        return Ok((draft.version, Changes::none(schema)));
    }
    unique::check_indexes(&draft)?;
    let Draft {
        mut version,
        touched,
        ..
    } = draft;
    let rows = touched.into_iter().map(|((table, uuid), mut change)| {
        // Without this reference to it, the row is modified in place.
        if let (Some(old), Some(new_uuid)) = (&change.old, &mut new_uuid)
            && change
                .new
                .take_if(|new| new.is_equal_in(&[ColumnId::VERSION], old))
                .is_some()
        {
            change.new = version.table_mut(table).set_version(uuid, new_uuid());
        }
        (table, change)
    });
    let changes = Changes::from_sorted(schema, rows);
    if !changes.is_empty() {
        version.advance();
    }
    Ok((version, changes))
}
