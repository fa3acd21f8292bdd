// Package terms rewords messages about a unit's routes for the author of a compose file, who has
// never seen the unit's keys.
package terms
