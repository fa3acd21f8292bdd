package registry

// A run of a job outlasts a deployment. The writer of a unit's next generation says so with [SpareRun], and
// machines then change the unit only between two runs. Any other generation, such as that of a stop, ends a run.

// SpareRun marks next, the generation after old, as one that lets a run under way finish. With counts, a
// run that old has asked for is also the run of next, so the job is not started again.
func SpareRun(old, next *Unit, counts bool) {
	if old.GetFile() == "" {
		return
	}
	next.SpareGeneration = next.Generation
	next.RunGeneration = 0
	staysLaunched := old.Target == Target_LAUNCHED && next.Target == Target_LAUNCHED
	if counts && staysLaunched && !IsFinished(old) {
		next.RunGeneration = RunGeneration(old)
	}
}

// SparesRun reports whether a unit's present generation lets a run under way finish.
func SparesRun(u *Unit) bool {
	return u.GetSpareGeneration() != 0 && u.SpareGeneration == u.Generation
}

// RunGeneration returns the generation that has asked for a job's present run.
func RunGeneration(u *Unit) uint64 {
	if SparesRun(u) && u.RunGeneration != 0 {
		return u.RunGeneration
	}
	return u.GetGeneration()
}
