// Package trust brings the cluster's rules for signatures to this machine.
//
// [Hook] copies them from the registry to the file that nsrun reads, and holds back the start of
// a container until the file is current. [NewTrier] finds the units that other rules would refuse.
//
// It verifies nothing itself: that is nsrun-image's job.
package trust
