package image

import (
	"fmt"
	"slices"
	"strconv"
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

func encodeCheck(w *kvfile.Writer, c health.Check) {
	w.Put("healthtest", c.Test...)
	if len(c.Test) == 0 {
		return
	}
	var numbers []string
	for _, n := range []int64{int64(c.Interval), int64(c.Timeout), int64(c.StartPeriod), int64(c.StartInterval), int64(c.Retries)} {
		numbers = append(numbers, strconv.FormatInt(n, 10))
	}
	w.Put("healthnumbers", numbers...)
}

func decodeCheckNumbers(c *health.Check, l kvfile.Line) (err error) {
	if len(l.Values) < 5 {
		return fmt.Errorf("%s: want five numbers", l.Name)
	}
	var numbers [5]int64
	for i := range numbers {
		if numbers[i], err = strconv.ParseInt(l.Values[i], 10, 64); err != nil {
			return fmt.Errorf("%s: %w", l.Name, err)
		}
	}
	c.Interval, c.Timeout = time.Duration(numbers[0]), time.Duration(numbers[1])
	c.StartPeriod, c.StartInterval = time.Duration(numbers[2]), time.Duration(numbers[3])
	c.Retries = int(numbers[4])
	return nil
}
