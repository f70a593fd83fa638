//! Compiles `raft.proto` without protoc. The file is a link into `proto/`, so that a packaged crate contains it.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=raft.proto");
    tonic_prost_build::configure().compile_fds(protox::compile(["raft.proto"], ["."])?)?;
    Ok(())
}
