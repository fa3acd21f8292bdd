// Package version decides which releases of clusterd may work together. No other package compares
// releases.
//
// Each release has one [Number], which its machines report. A cluster runs this release beside the
// one before it, for a rolling upgrade, and beside nothing older: see [Admit]. So every machine has
// all features of [Previous], and code never asks for one.
//
// What is new in [Current] reaches a cluster only in new definitions of units. [Raise] admits those
// once every machine is upgraded, and the first of them raises the cluster's minimum version. Until then a
// machine may be downgraded. Afterwards, a program below the minimum version is no control machine, and its
// machine gets no new unit. The minimum version falls only when an older backup is restored.
//
// Code that exists for [Previous] is in files named previous.go, which the next release empties.
// Package registry/migrate converts what earlier releases have stored.
package version
