//! Clusters with slow links, which need a tun device. `docs/dev/cluster-tests.md` describes them.

mod far_sites;
