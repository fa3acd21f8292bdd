// Package apppurge continues the purges of applications, and ends their lifetimes, while this machine leads.
//
// It only decides when to act. Package registry/apps/purger takes the steps.
package apppurge
