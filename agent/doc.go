// Package agent runs one machine's share of the cluster's units.
//
// [Plan] compares the units assigned to this machine with those it has and
// returns all steps between the two, including those of hooks. [Agent] is the shell
// around it: it follows the assignments and the service manager, carries the steps
// out, each unit by itself, and reports what it sees. What it has done is kept under
// its run directory, so that another clusterd goes on where this one ended.
//
// Secrets, images, volumes and whatever else a unit needs on its machine are left to
// the packages below agent/hook, which the agent knows only as a [hook.List].
//
// A file that no systemd of this machine's version has looked at is shown to it
// before anything else is done. What it would refuse or ignore makes the machine
// refuse the unit ([Unfit]), as it refuses one whose name it uses itself, and what
// runs here goes on. The engine looks for a machine with another systemd.
//
// Units that start each other are planned one by one, too. A start waits until the units that it needs are
// installed. A service that another unit has started gets new versions and secrets, and one that systemd has
// stopped with a crashed unit is started again with that unit's next run.
//
// A unit that gets calls through a [hook.Router] is stopped in two steps: the agent reports
// it as withdrawn and waits briefly for its callers, and only then stops it.
//
// Nothing but a step of a plan stops a unit: neither a registry that is gone,
// empty or another cluster's, nor the end of the agent itself.
//
// Agent never decides where a unit runs; that is package engine's job. It talks
// to systemd through [Manager], which agent/systemd implements.
//
// # Folders
//
// These run in clusterd:
//
//   - hook has a package for each thing that a unit needs on its machine, such as secrets or volumes.
//   - systemd carries out a plan's steps over D-Bus, and runs systemd's tools.
//   - machine has the work for the machine as a whole: its facts, gossip, fencing and network checks.
//   - imagecache exchanges images with other machines, and evicts unused ones.
//   - ingress installs the machine's proxy, and relays its calls.
//   - volume moves, imports and exports volumes. The replicator shares its packages pool and restic.
//   - doctor checks the machine, also for clusterctl.
//   - migrate converts the files of earlier releases.
//
// These run in other processes, which keep working while clusterd is stopped:
//
//   - service has a folder for each per-machine service, such as proxy, replicator and names.
//   - runtime is nsrun: it starts containers, and stores their state.
//   - image is nsrun-image: it pulls, verifies, unpacks and stores images.
//   - network is nsrun-network: the bridge, published ports and firewall rules.
//
// All of them use:
//
//   - linux has wrappers for interfaces of the kernel.
package agent
