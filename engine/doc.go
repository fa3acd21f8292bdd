// Package engine decides, for the whole cluster, which machine runs which unit.
//
// An [Engine] stands for election. Leading or not, it is told what changes by this machine's copy
// of the registry, and updates its index from that. It keeps no records of units, of which there
// may be a million: one that changed is read from the copy when it is looked at. The engine that
// leads then asks engine/placement where the unit belongs. Each answer becomes guarded
// transactions: none commits once another engine leads, or when a record it was decided on has
// changed. What did not commit is decided again.
//
// The deciding is pure: the index takes events, and returns changes for a given
// moment. The shell around it ([Engine.Run]) only waits, for events or for the
// earliest moment at which time alone changes an answer.
//
// Each subject, such as rollouts, networks or volumes, is a controller in a package of its own; see
// engine/controller. They share engine/state. A leader's pass has these steps:
//
//  1. Judge the machines, and sync the changed units into placement.
//  2. Run the controllers that come before placement.
//  3. Place the units. Package assign turns the decisions into changes.
//  4. Run the controllers that come after placement, and collect unused files.
//
// The list in controllers.go says which controller runs when, and why. A new subject needs a package
// and an entry there; testdata/echo is a small example.
//
// Engine never talks to machines. It writes what they are to do, and reads what
// they observe; package agent does the rest.
//
// # Folders
//
//   - state has the index of records and machines that controllers share.
//   - placement chooses the machines of units, without I/O.
//   - controller has a package for each subject of the leader's pass.
//   - task has the leader's work that does I/O, and so runs beside the pass: volume operations, queued
//     releases, purges, key rotation, notifications, and the choice of image hosts.
//   - advice explains placements and simulates changes, for the API and for clusterctl.
//   - metrics exports the engine's figures to Prometheus.
//   - sim tests whole clusters under random faults.
package engine
