package apps

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// sparedJobs returns the jobs of a release that a rollback interrupts. That release starts jobs until the
// rollback is committed, so all are listed, and the engine finds out which of them run.
func sparedJobs(
	r *registry.Release, content *registry.ReleaseContent, text func(unit.Hash) []byte,
) []*registry.SparedJob {
	jobs := slices.Clone(content.GetSparedJobs()) // it may be a rollback that still waits for them
	if !UnderWay(r) {
		return jobs
	}
	for i, s := range content.GetSteps() {
		for _, u := range s.Units {
			starts := u.Touched && u.Want.GetTarget() == registry.Target_LAUNCHED && !u.Want.Finished
			if !starts {
				continue
			}
			name := unit.Name(u.Names[0])
			file := deploy.NewFile(name, "", text(unit.Hash(u.Want.Version.File))).Runs()
			if !file.IsOneshot() {
				continue
			}
			job := &registry.SparedJob{Names: u.Names, Needs: unitsBefore(content, i)}
			for _, required := range file.Required(name) {
				job.Needs = append(job.Needs, string(required))
			}
			if s.AwaitedJob {
				job.TimeoutMs = r.JobTimeoutMs
			}
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// unitsBefore returns the units that a step comes after, directly or not.
func unitsBefore(content *registry.ReleaseContent, step int) (names []string) {
	needed := map[int]bool{step: true}
	for i := step; i >= 0; i-- {
		if !needed[i] {
			continue
		}
		for _, earlier := range content.Steps[i].After {
			needed[int(earlier)] = true
		}
		for _, u := range content.Steps[i].Units {
			if i != step {
				names = append(names, u.Names...)
			}
		}
	}
	return names
}

// IsStartedByRelease reports whether a release has launched a job, and the job's end is not recorded.
func IsStartedByRelease(u *registry.Unit) bool {
	isTaken := u.GetRelease().GetStage() == registry.ReleaseStage_STAGE_TAKEN
	return isTaken && u.Target == registry.Target_LAUNCHED && !registry.IsFinished(u)
}
