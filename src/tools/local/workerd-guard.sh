#!/bin/sh
# Runs workerd, and ends it with its parent process. Otherwise workerd would continue and hold its port.
#
# File descriptor 3 is one end of a socket pair. Only the parent holds the other end, and never writes to it. Reading it
# ends when the parent is gone, even by SIGKILL. `$$` is workerd's process id, because `exec` keeps it.
#
# The shell itself reads. A command would survive if workerd and its shell are killed, and hold the descriptor, for whose
# end the parent waits before it exits.
{
  read -r _ <&3
  case $(ps -o comm= -p $$) in *workerd*) kill -9 $$ ;; esac
} >/dev/null 2>&1 &
exec "$DURABLE_RAFT_WORKERD" "$@"
