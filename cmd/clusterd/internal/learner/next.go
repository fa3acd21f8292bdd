package learner

import "github.com/clusterd/clusterd/registry"

// situation is what a machine knows of its copy once the registry has answered.
type situation struct {
	record    *registry.Learner // nil unless it names this machine
	epoch     uint64            // of the registry
	revision  registry.Revision
	stamp     Stamp
	hasDir    bool
	hasData   bool
	isRunning bool
	lost      uint64 // the learner that has failed
	freeBytes uint64
}

type action string

const (
	rest     action = "do nothing"
	preserve action = "keep the copy as it is"
	discard  action = "delete the copy"
	giveUp   action = "ask for a new learner"
	pause    action = "wait for room"
	start    action = "start the learner"
	compare  action = "compare the copy with the cluster store"
)

// etcd ends the process when it can't write, and takes room for its log in steps of 64 MB.
const (
	startBytesMin = 256 << 20
	runBytesMin   = 80 << 20
)

// next decides what to do about the copy. Only a registry that has all of the copy's changes, or
// that a person has restored, can have it deleted.
func (s situation) next() action {
	id := s.record.GetEtcdId()
	switch {
	case s.hasData && s.stamp.isNewerThan(s.epoch, s.revision):
		return preserve
	case s.hasDir && (id == 0 || id != s.stamp.EtcdID):
		return discard
	case id == 0:
		return rest
	case id == s.lost, !s.hasData && s.record.InitialCluster == "":
		return giveUp
	case s.freeBytes < runBytesMin, !s.isRunning && s.freeBytes < startBytesMin:
		return pause
	case !s.isRunning:
		return start
	}
	return compare
}
