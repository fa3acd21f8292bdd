// Package secrets is the hook that puts a unit's secrets on its machine.
//
// They are kept in a directory for that unit, which only root may open, and its drop-in names
// them as credentials. systemd reads them at each start, so they stay as long as the unit does.
// Whether new values restart or reload a unit is the planner's decision.
package secrets
