// Package goal prints a benchmark's figure beside its goal. A missed goal is no failure, since
// figures depend on the host. A figure that is not a finite number fails: nothing was measured.
package goal
