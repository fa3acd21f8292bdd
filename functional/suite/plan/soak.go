package plan

import (
	"time"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// Search is a part of make soak: tests of one kind, and the time that they share.
type Search struct {
	Name string
	Jobs []Job
	Time time.Duration
}

// searches give half of the time to data.
var searches = []struct {
	name    string
	percent time.Duration
	has     func(Job) bool
}{
	{"data-seeds", 25, func(j Job) bool { return j.Mode == Seeds && j.Has(listing.Data) }},
	{"data-faults", 25, func(j Job) bool { return isLabCampaign(j) && j.Has(listing.Data) }},
	{"seeds", 15, func(j Job) bool { return j.Mode == Seeds && !j.Has(listing.Data) }},
	{"faults", 10, func(j Job) bool { return isLabCampaign(j) && !j.Has(listing.Data) }},
	{"mutants", 10, func(j Job) bool { return j.Has(listing.Campaign) && !j.Mode.BootsMachines() }},
	{"fuzzing", 15, Job.IsFuzz},
}

func isLabCampaign(j Job) bool { return j.Mode == Lab && j.Has(listing.Campaign) }

// Soak divides the total among the searches that have any of the jobs.
func Soak(all []Job, total time.Duration) (list []Search) {
	var percent time.Duration
	for _, s := range searches {
		if own := where(all, s.has); len(own) > 0 {
			list = append(list, Search{s.name, own, total * s.percent})
			percent += s.percent
		}
	}
	for i := range list {
		list[i].Time /= percent
	}
	return list
}
