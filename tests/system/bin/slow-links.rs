//! The program that forwards packets over slow links. The test harness starts it at the router.

use anyhow::Result;
use test_harness::cluster::network::slow;

fn main() -> Result<()> {
    slow::main(std::env::args().nth(1).as_deref())
}
