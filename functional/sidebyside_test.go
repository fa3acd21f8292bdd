package functional

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
)

const sampleEvery = 2 * time.Second

// listedStatus is the output of status, as far as these tests look.
type listedStatus struct {
	Verdict  string
	Problems apps.Problems
	Survives struct{ Losses json.RawMessage }
}

func (c *cluster) listedStatus() (s listedStatus, err error) {
	seen := c.try("status", "-o", "json")
	if seen.code != 0 {
		return s, errors.New(seen.String())
	}
	err = json.Unmarshal([]byte(seen.stdout), &s)
	return s, err
}

// sampledVisitor uses an application all the time.
type sampledVisitor struct {
	host       string       // of its site, if it has one
	lastResult func() error // it must not block
	comparison apps.Comparison
}

// sampleSideBySide fails the test if status disagrees for too long with a visitor, or with the web
// page. Call stop before the test returns.
func (c *cluster) sampleSideBySide(visitors ...*sampledVisitor) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var sampling sync.WaitGroup
	answered := 0
	page := c.newOverviewSampler()
	sampling.Go(func() {
		for tick := time.Tick(sampleEvery); ctx.Err() == nil; <-tick {
			status, err := c.listedStatus()
			if err == nil {
				answered++
			}
			for _, v := range visitors {
				sample := apps.Sample{At: time.Now(), Client: v.lastResult()}
				sample.Cluster = status.Problems.Beside(v.host, sample.Client).Err()
				if err != nil { // a status that fails claims nothing
					sample.Cluster = sample.Client
				}
				if _, wrong := v.comparison.Add(sample); wrong != nil {
					c.Errorf("%s, %s: %v\nstatus: %+v", sample.At.Format(time.TimeOnly), v.host, wrong, status.Problems)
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
			c.Logf("%s: in %d samples, status and a visitor disagreed for at most %.0f s", v.host, answered, longest)
		}
	}
}
