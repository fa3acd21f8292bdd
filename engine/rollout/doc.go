// Package rollout replaces the running version of a unit. [Controller] gives the copies their turns,
// and takes back versions and secrets that fail. [StandIns] keeps one copy serving during a restart or
// a move. Package rolling is their pure planner.
package rollout
