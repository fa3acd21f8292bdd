package cluster

import (
	"flag"
	"fmt"
	"time"
)

// The flags of all tests with the mark campaign. Without -for, each makes a few fixed faults.
var (
	Seed        = flag.Uint64("seed", 1, "which random faults the campaigns make")
	CampaignFor = flag.Duration("for", 0, "after how long a campaign begins no further fault; it replaces the number of faults")
)

// BeginCampaign returns a function that says whether another fault follows those that are made:
// until -for is over, or without that flag until there are count of them.
func BeginCampaign(count int) (goesOn func(made int) bool) {
	begun := time.Now()
	return func(made int) bool {
		if *CampaignFor > 0 {
			return made == 0 || time.Since(begun) < *CampaignFor
		}
		return made < count
	}
}

// CampaignLab names the lab of a campaign, so that several seeds can run at once. A whole seed can be
// too long for a lab's name.
func CampaignLab(kind string) string { return fmt.Sprint(kind, "-", *Seed%1_000_000) }
