package image

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/kvfile"
	"github.com/clusterd/clusterd/unit/health"
)

// imageCheck is what an image's configuration says of a health check, without what
// only a user may say. A shell command line is run by the image's
// own shell, if it names one.
func imageCheck(c health.Check, shell []string) health.Check {
	if len(c.Test) == 2 && c.Test[0] == "CMD-SHELL" && len(shell) > 0 {
		c.Test = slices.Concat([]string{"CMD"}, shell, c.Test[1:])
	}
	return health.Check{
		Test: c.Test, Interval: max(c.Interval, 0), Timeout: max(c.Timeout, 0), Retries: max(c.Retries, 0),
		StartPeriod: max(c.StartPeriod, 0), StartInterval: max(c.StartInterval, 0),
	}
}

func checkFields(c *kvfile.Codec, h *health.Check) {
	kvfile.List(c, "healthtest", &h.Test)
	kvfile.Custom(c, "healthnumbers", func() []string {
		if len(h.Test) == 0 {
			return nil
		}
		return kvfile.FormatInts(int64(h.Interval), int64(h.Timeout), int64(h.StartPeriod), int64(h.StartInterval), int64(h.Retries))
	}, func(l kvfile.Line) error {
		if len(l.Values) < 5 {
			return fmt.Errorf("%s: want five numbers", l.Name)
		}
		n, err := l.Ints(5)
		h.Interval, h.Timeout, h.StartPeriod, h.StartInterval, h.Retries = time.Duration(n[0]), time.Duration(n[1]), time.Duration(n[2]), time.Duration(n[3]), int(n[4])
		return err
	})
}
