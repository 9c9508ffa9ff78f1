//! Tests how a node classifies its existing file.

use super::*;

#[test]
fn unparsable_file_is_classified_as_damaged() -> Result<()> {
    for contents in ["", "hello\n", "OVSDB JSON 5 0000"] {
        let node = Node::new()?;
        fs::write(node.path(), contents)?;
        assert_eq!(node.open()?.state(), LocalFileState::Damaged, "{contents}");
    }
    // An intact record that cannot be applied.
    let node = Node::new()?;
    node.make_standalone()?;
    let mut bytes = fs::read(node.path())?;
    bytes.extend(framed(r#"{"Nothing":{}}"#));
    fs::write(node.path(), bytes)?;
    assert_eq!(node.open()?.state(), LocalFileState::Damaged);
    Ok(())
}

#[test]
fn damage_without_other_nodes_is_an_error() -> Result<()> {
    let mut node = Node::new()?;
    node.cluster = cluster("10.0.0.1", "10.0.0.1");
    fs::write(node.path(), "hello\n")?;
    let error = text(node.open());
    assert!(error.contains("not an OVSDB file"), "{error}");
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db"]);
    Ok(())
}

#[test]
fn file_of_another_database_or_node_is_rejected() -> Result<()> {
    let node = Node::new()?;
    drop(node.create_cluster()?);
    let before = fs::read(node.path())?;
    // The file of the other database.
    let error = text(open(
        Arc::new(Disk),
        IcDatabase::Southbound,
        &node.path(),
        Some(&node.cluster),
    ));
    let expected = "holds the database OVN_IC_Northbound, not OVN_IC_Southbound";
    assert!(error.contains(expected), "{error}");
    // The file of another node.
    let other = cluster("10.0.0.2", "10.0.0.1,10.0.0.2,10.0.0.3");
    let error = text(open(Arc::new(Disk), DATABASE, &node.path(), Some(&other)));
    let expected = "is the file of the member at tcp:10.0.0.1:6647, but this node's address is tcp:10.0.0.2:6647";
    assert!(error.contains(expected), "{error}");
    // Without cluster settings, any address is accepted.
    let local_file = open(Arc::new(Disk), DATABASE, &node.path(), None)?;
    assert_eq!(local_file.state(), LocalFileState::Member);
    // A file in use.
    let error = text(node.open());
    assert!(error.contains("is locked by this process"), "{error}");
    drop(local_file);
    assert_eq!(fs::read(node.path())?, before);
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db"]);
    Ok(())
}

#[test]
fn first_line_identifies_clustered_file() -> Result<()> {
    let node = Node::new()?;
    assert!(!is_clustered(&node.path()));
    node.make_standalone()?;
    assert!(!is_clustered(&node.path()));
    fs::remove_file(node.path())?;
    node.join()?;
    assert!(is_clustered(&node.path()));
    Ok(())
}
