// Package backup keeps in a file everything needed to restore a cluster: its records,
// secrets included, its authorities and the key of its gossip.
//
// The file is encrypted by age, with a passphrase or to public keys; an incomplete or
// changed file is detected. Inside is a line that says what it is and in which format,
// a line with the keys, and the records as package saved writes them. clusterctl backup
// makes one of a running cluster; clusterd restore restores the cluster from one.
package backup
