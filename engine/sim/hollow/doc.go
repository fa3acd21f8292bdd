// Package hollow measures how the registry and the engine cope with large clusters.
//
// Its machines are hollow: real agents over real etcd clients, each with a
// certificate and a connection of its own to a control machine's gate, but with
// a service manager that does everything at once. They live in a separate
// process from the control machine, which is an etcd member on a real disk, the
// gate and an engine.
//
// There is nothing here but benchmarks, which `make bench ROWS='Scale*'` runs.
package hollow
