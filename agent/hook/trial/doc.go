// Package trial is the hook that checks a run closely while its version is watched.
//
// A unit's own health check may run only twice a minute, so its last result says little about a version
// that is ten seconds old. While the assignment has watch_ms, the hook runs that check more often, looks
// whether the ports of the unit's routes still listen, has the ingress compare those routes with the old
// version, and reports the result as Observed.watch. These checks change no health and stop nothing.
//
// The hook keeps no files. After a restart of clusterd, each watch begins again.
package trial
