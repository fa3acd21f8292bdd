// Package rollout replaces the running version of a unit. [Controller] gives the instances their turns,
// and takes back versions and secrets that fail. [StandIns] keeps one instance serving during a restart or
// a move. Package rolling is their pure planner.
//
// An instance that moves or goes down before the version has settled comes back with its old version. It
// gets the new one early only if it had failed before the update began, or stays down for a minute. A first
// instance that moves is watched anew, and a new leader begins all settle times again.
//
// An instance on a suspect or silent machine neither settles nor counts as serving. The update waits for at
// most 30 s in each of these two states. At the end of the first instance's watch, its machine must answer a
// ping from the leader. If the pings are lost and the machine does not become suspect, the other instances
// follow 5 s later.
//
// A unit that is not serving when it is changed restarts at once, without a stand-in. A stand-in whose
// version has settled on another instance has to serve for only one second.
package rollout
