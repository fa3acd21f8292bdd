// Package release is the controller that takes a set from one release to the next. It writes the
// records of units, and leaves their copies to package rollout. Package steps is its pure planner.
package release
