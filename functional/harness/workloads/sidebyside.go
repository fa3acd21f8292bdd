package workloads

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// SampleEvery is the time between two samples of status and of a visitor.
const SampleEvery = 2 * time.Second

// ListedStatus is the output of status, as far as these tests look.
type ListedStatus struct {
	Verdict  string
	Problems apps.Problems
	Survives struct{ Losses json.RawMessage }
}

// ReadStatus returns what status reports now.
func ReadStatus(c *cluster.Cluster) (s ListedStatus, err error) {
	seen := c.Try("status", "-o", "json")
	if seen.Code != 0 {
		return s, errors.New(seen.String())
	}
	err = json.Unmarshal([]byte(seen.Stdout), &s)
	return s, err
}

// SampledVisitor uses an application all the time.
type SampledVisitor struct {
	Host       string       // of its site, if it has one
	LastResult func() error // it must not block
	comparison apps.Comparison
}

// SampleSideBySide fails the test if status disagrees for too long with a visitor, or with the web
// page. Call stop before the test returns.
func SampleSideBySide(c *cluster.Cluster, visitors ...*SampledVisitor) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var sampling sync.WaitGroup
	answered := 0
	page := newOverviewSampler(c)
	sampling.Go(func() {
		for tick := time.Tick(SampleEvery); ctx.Err() == nil; <-tick {
			status, err := ReadStatus(c)
			if err == nil {
				answered++
			}
			for _, v := range visitors {
				sample := apps.Sample{At: time.Now(), Client: v.LastResult()}
				sample.Cluster = status.Problems.Beside(v.Host, sample.Client).Err()
				if err != nil { // a status that fails claims nothing
					sample.Cluster = sample.Client
				}
				if _, wrong := v.comparison.Add(sample); wrong != nil {
					c.Errorf("%s, %s: %v\nstatus: %+v", sample.At.Format(time.TimeOnly), v.Host, wrong, status.Problems)
					return
				}
			}
			if err != nil {
				continue
			}
			if wrong := page.sample(ctx, status); wrong != nil {
				c.Errorf("the web page disagrees with status: %v\nstatus: %+v", wrong, status.Problems)
				return
			}
		}
	})
	return func() {
		cancel()
		sampling.Wait()
		if answered == 0 || page.answered == 0 {
			c.Errorf("status has answered %d times, and the web page %d; nothing was compared", answered, page.answered)
		}
		longest := page.comparison.Longest.Seconds()
		c.Logf("in %d samples, status and the web page disagreed for at most %.0f s", page.answered, longest)
		for _, v := range visitors {
			longest := v.comparison.Longest.Seconds()
			c.Logf("%s: in %d samples, status and a visitor disagreed for at most %.0f s", v.Host, answered, longest)
		}
	}
}
