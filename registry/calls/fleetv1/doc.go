// Package fleetv1 translates between the cluster and the API that fleet 1.0 had, so that
// fleetctl and other programs made for fleet go on working.
//
// fleet knows a unit as a list of options, not as a text, and its state in a machine's
// systemd as three words. [UnitOf], [StatesOf] and [MachineOf] describe the cluster in
// that way, and [Put] says what a client's PUT asks of it. All of it is pure; package
// server answers the calls under /fleet/v1 with it, and clusterctl reads the units of an
// old cluster.
//
// GET /fleet/v1/discovery describes the calls as fleet did. Lists come in pages, with a
// nextPageToken if there are more entries.
package fleetv1
