// Package upgradecmd is clusterctl machine upgrade.
//
// It checks all machines before it changes one, saves a backup, and then installs the package on
// one machine at a time. It stores no progress: a second run sees on the machines what is left.
//
// Package sshhost logs in and installs, and the package's own script restarts the services.
package upgradecmd
