package store

import (
	"cmp"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/agent/kvfile"
	"github.com/clusterd/clusterd/unit/health"
)

// checkNumbers are the numbers of a check, in the order of their line in a record.
// Further ones go to the end.
func checkNumbers(c *health.Check) []any {
	return []any{
		&c.Interval, &c.Timeout, &c.Retries, &c.StartPeriod, &c.StartInterval,
		&c.Startup.Interval, &c.Startup.Timeout, &c.Startup.Retries, &c.Startup.Success, &c.LogMax, &c.LogBytesMax,
	}
}

// encodeCheck writes a record's check.
func encodeCheck(w *kvfile.Writer, c health.Check) {
	w.Put("healthtest", c.Test...)
	w.Put("healthstartup", c.Startup.Test...)
	w.Text("healthfailure", c.OnFailure)
	var numbers []string
	some := false
	for _, at := range checkNumbers(&c) {
		var n int64
		switch at := at.(type) {
		case *time.Duration:
			n = int64(*at)
		case *int:
			n = int64(*at)
		}
		numbers, some = append(numbers, strconv.FormatInt(n, 10)), some || n != 0
	}
	if some {
		w.Put("healthnumbers", numbers...)
	}
}

// decodeCheck reads a line of encodeCheck.
func decodeCheck(c *health.Check, l kvfile.Line) error {
	switch l.Name {
	case "healthtest":
		c.Test = l.Values
	case "healthstartup":
		c.Startup.Test = l.Values
	case "healthfailure":
		c.OnFailure = l.Text()
	case "healthnumbers":
		for i, at := range checkNumbers(c) {
			n, err := strconv.ParseInt(cmp.Or(value(l, i), "0"), 10, 64)
			if err != nil {
				return err
			}
			switch at := at.(type) {
			case *time.Duration:
				*at = time.Duration(n)
			case *int:
				*at = int(n)
			}
		}
	}
	return nil
}
