// Package envfile reads files of environment variables, in the two formats that units
// use: docker's, for EnvironmentFile= of [Container], and systemd's, for
// EnvironmentFile= of [Service].
//
// The programs on a machine read these files with it, and clusterctl checks them with it
// before they are sent. It does no I/O, and imports little, to keep nsrun's start fast.
package envfile
