// Package placement decides which machine runs which unit.
//
// A [Cluster] is an index of machines, of units with what they ask for, and of
// what is placed where. [Cluster.Plan] says for some units where they are to
// be, and for those that fit nowhere which rule refuses which machine.
//
// Rules come first: machine state, cordon, drain, MachineID=, MachineMetadata=, MachineOf=, After=,
// Conflicts=, Replaces=, ports, resources, names of a machine's own units, its systemd, required
// units that it hasn't got, Address=. Then the best of what is left: by Prefer=, by Spread=, by what is left
// of the scarcest resource (for a unit that needs none, by how many units are there), and last by
// the smaller id. What fits where it is never moves. Units with a higher Priority= are decided
// first; no unit is evicted because of it.
//
// A unit goes where its data is, or takes it along; see data.go. It goes where machines have reported
// its HostPath= and its devices; see probes.go and hosts.go. If only some machines have its program,
// it goes there; see executables.go.
//
// Units that need each other on their machine, for example by Requires=, are a
// group: one machine is chosen for all, and they leave it together. One that runs
// isn't moved for the others' sake. See ties.go and unite.go.
//
// An overlay network ties nothing together. Its members go to machines that can have it: the
// instances of a template apart, other units together. See overlays.go.
//
// The members of a store go to different machines, and leave them one at a time; see quorum.go.
//
// Ingress machines reserve ports 80 and 443; see ingress.go.
//
// Resources are what units' own limits, or their Requests=, add up to, with
// those that are leaving, against what the machine has. A share refers to each
// machine's own total; infinity, and no limit, count for nothing, as does what
// isn't known of a machine. Sums keep units from coming, and never make them
// go.
//
// A set may have a limit for the memory and CPU of all its units together. It is checked
// before a machine is chosen; see limits.go and admission.go.
//
// A decision costs about the same whether there are ten machines or ten
// thousand. Machines have slots, in the order of their ids, and what they have
// in common is a [set] of slots: facts, levels of load, and for each pattern of
// Conflicts= and the like the machines with a unit that matches it, and those
// with a unit that carries it. What units ask for is interned as a class, with
// the set of machines that meet it. The tests compare all this with a plain
// oracle.
//
// [Cluster.ExplainUnit] gives all that each machine has against a unit, and the
// smallest change that would help; [Cluster.Simulate] gives the result of a
// scenario; [Cluster.Wakes] says which waiting units an event may help.
//
// The package does no I/O and reads no clock: equal inputs give equal plans.
// Reading the registry, and writing what was decided, is package engine's job.
//
// A higher memory, CPU or task limit, or a MachineOf= that names an unplaced unit, does not exclude the
// machine on which the unit already runs.
package placement
