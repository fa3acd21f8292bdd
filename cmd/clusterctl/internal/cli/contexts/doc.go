// Package contexts keeps what clusterctl knows of clusters.
//
// A [Context] is configuration: it changes only when the user asks. A [Memory] is what the cluster
// has said of its machines, and may be lost at any time. [Context.Order] decides from both which
// endpoints are tried. [Store] has the files; it never writes the hand-written "config" beside them.
//
// The memory is renewed at the end of each command, and kept in ~/.local/state/clusterctl or below
// XDG_STATE_HOME. If that is read-only, commands work but learn nothing. Over ssh, a control machine is
// tried at the user's own login for it, then at the host by which somebody else added it, then at its host
// name in the domain of the user's login, and then at its address. If no control machine answers, the
// machines that may have replaced them are tried, but never a worker.
package contexts
