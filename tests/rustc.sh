#!/usr/bin/env bash
# Adds the compiler flags that a Cargo profile cannot express. tests/cargo.sh wraps the workspace's crates in it.
flags=()
case " $* " in *' incremental='*)
  # Small units keep an edit local. Optimising across units would recompile their neighbours too.
  flags+=(-C codegen-units=256 -C lto=off) ;;
esac
# A crate is compiled a second time for its unit tests. Optimising that copy pays only for long simulations.
case " $* " in
  *' --crate-name wmall_state '* | *' --crate-name wmall_chain_runtime '*) ;;
  *' opt-level=s '*' --test '*) flags+=(-C opt-level=0) ;;
esac
exec "$@" "${flags[@]}"
