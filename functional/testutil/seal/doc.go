// Package seal keeps tests away from the clusters of the computer that runs them: an installed
// clusterd or nsrun, the demo's lab, and the user's contexts, configuration and variables.
//
// A package whose tests run our programs, or code that uses their default paths, calls [Process]
// in its TestMain. The tests then run in a mount namespace in which nothing of ours is installed,
// so the programs need no switch for tests.
//
// A package whose tests boot labs calls [Clients] instead. The mounts of a lab must be visible on
// the host, for -keep and for the next run's cleanup, so these tests get no namespace.
//
// Package decoy checks both.
package seal
