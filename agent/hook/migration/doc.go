// Package migration reports the containers that may still be migrating their data.
//
// To systemd, a database runs as soon as its process does. Its clients fail until it listens, and a
// rollback for their sake would stop the migration half-way. So the hook looks at each new run until
// that is ready, and sets Observed.migrating for a slow one. The leader decides whose failures wait
// for that; see package engine/controller/release.
//
// If the unit's previous run has listened, the hook also sets Observed.not_listening. That keeps a new
// version from settling, and shows in clusterctl status.
package migration
