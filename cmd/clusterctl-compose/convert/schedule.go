package convert

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// scheduleKey is the key of x-cluster that makes a service a job with a timer.
const scheduleKey = "OnCalendar"

// readSchedule takes the times out of x-cluster. The replicas are counted by then.
func (s *service) readSchedule() {
	for _, l := range s.xCluster.lines {
		if l.Key == scheduleKey && l.Value != "" {
			s.schedule, s.job = append(s.schedule, l), true
		}
	}
	s.xCluster.lines = slices.DeleteFunc(s.xCluster.lines, func(l line) bool { return l.Key == scheduleKey })
	if s.schedule != nil && s.replicas > 1 {
		s.p.fail(s.schedule[0].place, "a scheduled job has no replicas", "remove them, or write deploy.mode: global to run it on each machine")
	}
}

// addTimer adds the timer of a scheduled job, whose own lines are complete.
func (s *service) addTimer() {
	s.checkScheduledDependencies()
	if s.schedule == nil {
		return
	}
	t := &text{place: s.schedule[0].place}
	var times []string
	for _, l := range s.schedule {
		if len(strings.Fields(l.Value)) >= 5 {
			s.p.fail(l.place, l.Value+" is cron's syntax", `write systemd's, such as daily, "Mon 03:00" or "*:0/15"`)
		}
		t.set(l.place, "Timer", scheduleKey, l.Value)
		times = append(times, l.Value)
	}
	t.set(t.place, "Timer", "Persistent", "yes")
	t.set(t.place, "Timer", "AccuracySec", "1s") // by default, systemd may be a minute late
	for _, l := range s.lines {
		// A global timer is not placed with its service, but by its own keys.
		choosesMachines := s.global && (l.Key == "Global" || l.Key == "MachineMetadata")
		if l.Key == "Description" || l.Key == "Start" || choosesMachines {
			t.lines = append(t.lines, l)
		}
	}
	s.p.decide("schedule", "%s runs only at its times: %s", s.Name, strings.Join(times, "; "))
	s.p.add(s.stem+".timer", s.Name, t)
}

// checkScheduledDependencies refuses to wait for a job that no release runs.
func (s *service) checkScheduledDependencies() {
	for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
		if other := s.p.service(name); other != nil && other.schedule != nil && s.DependsOn[name].Condition != types.ServiceConditionStarted {
			s.p.fail(s.at("depends_on", name), name+" runs only at its times, so nothing can wait for it", "depend on a second service that extends it, with an empty OnCalendar")
		}
	}
}
