// Package assign turns placement's decisions into changes: assignments, pending records, and the
// cleanup after a unit has left. [Subjects] has all that it asks of controllers.
package assign
