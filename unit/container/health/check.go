package health

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Check is what a container is asked for, to tell whether it is healthy. Zero values
// mean the default. As JSON it is what an image's configuration has.
type Check struct {
	// Test is the command as docker writes it: after CMD come a program and its
	// arguments, after CMD-SHELL a line for the shell, and NONE means no check, even if
	// the image has one. Empty leaves it to the image.
	Test          []string
	Interval      time.Duration // from one check to the next; Never: only by hand
	Timeout       time.Duration // after which a check has failed, and is killed
	Retries       int           // failures in a row that make a container unhealthy
	StartPeriod   time.Duration // in which failures don't count, until the first success
	StartInterval time.Duration // from one check to the next in that time
	OnFailure     string        `json:"-"` // what becomes of an unhealthy container: Kill, Restart, Stop, or nothing
	Startup       Startup       `json:"-"`
	LogMax        int           `json:"-"` // how many results are kept
	LogBytesMax   int           `json:"-"` // how much of what each has printed
}

// Startup is podman's check that comes first, until it has succeeded.
type Startup struct {
	Test              []string // empty: there is none
	Interval, Timeout time.Duration
	Retries           int // failures after which the container is restarted; 0: never
	Success           int // successes needed
}

// What becomes of an unhealthy container.
const (
	Kill    = "kill"
	Restart = "restart"
	Stop    = "stop"
)

// Never as an interval leaves checks to people.
const Never = time.Duration(-1)

// The first words of a Test.
const (
	none      = "NONE"
	program   = "CMD"
	shellLine = "CMD-SHELL"
)

// None is the Check that turns checking off.
func None() Check { return Check{Test: []string{none}} }

// Exists says whether there is something to check.
func (c Check) Exists() bool { return len(c.Test) > 1 }

// Over is c with what it leaves open taken from the image's check, as in docker.
func (c Check) Over(image Check) Check {
	if len(c.Test) == 0 {
		c.Test = image.Test
	}
	c.Interval = cmp.Or(c.Interval, image.Interval)
	c.Timeout = cmp.Or(c.Timeout, image.Timeout)
	c.Retries = cmp.Or(c.Retries, image.Retries)
	c.StartPeriod = cmp.Or(c.StartPeriod, image.StartPeriod)
	c.StartInterval = cmp.Or(c.StartInterval, image.StartInterval)
	return c
}

// argv is the command of a Test.
func argv(test []string) []string {
	switch {
	case len(test) < 2:
		return nil
	case test[0] == shellLine:
		return []string{"/bin/sh", "-c", strings.Join(test[1:], " ")}
	}
	return test[1:]
}

// Set takes a setting by the name of its flag, without --health- in front.
func (c *Check) Set(name, value string) (err error) {
	switch name {
	case "cmd":
		c.Test, err = ParseTest(value)
	case "startup-cmd":
		if c.Startup.Test, err = ParseTest(value); len(c.Startup.Test) == 1 {
			c.Startup.Test = nil
		}
	case "on-failure":
		if c.OnFailure = value; value == "none" {
			c.OnFailure = ""
		} else if !slices.Contains([]string{Kill, Restart, Stop}, value) {
			err = errors.New("use none, kill, restart or stop")
		}
	case "log-destination":
		if value != "local" && value != "events_logger" {
			err = suggest.Fix("results are kept with the container, where inspect shows them", "leave it out")
		}
	default:
		if at := c.number(name); at != nil {
			if *at.to, err = parseNumber(value); *at.to == 0 {
				*at.to = at.zero
			}
		} else if at := c.duration(name); at != nil {
			*at.to, err = parseDuration(value, at.min, at.never)
		} else {
			err = errors.New("no such setting of a health check")
		}
	}
	return err
}

type duration struct {
	to    *time.Duration
	min   time.Duration
	never bool // disable is a value
}

func (c *Check) duration(name string) *duration {
	switch name {
	case "interval":
		return &duration{&c.Interval, time.Millisecond, true}
	case "timeout":
		return &duration{&c.Timeout, time.Millisecond, false}
	case "start-period":
		return &duration{&c.StartPeriod, 0, false}
	case "start-interval":
		return &duration{&c.StartInterval, time.Millisecond, false}
	case "startup-interval":
		return &duration{&c.Startup.Interval, time.Millisecond, true}
	case "startup-timeout":
		return &duration{&c.Startup.Timeout, time.Millisecond, false}
	}
	return nil
}

type number struct {
	to   *int
	zero int // what 0 stands for
}

func (c *Check) number(name string) *number {
	switch name {
	case "retries":
		return &number{&c.Retries, 0}
	case "startup-retries":
		return &number{&c.Startup.Retries, 0}
	case "startup-success":
		return &number{&c.Startup.Success, 0}
	case "max-log-count":
		return &number{&c.LogMax, logMost} // podman's 0 means no limit
	case "max-log-size":
		return &number{&c.LogBytesMax, OutputBytesMax}
	}
	return nil
}

// Check says what doesn't go together.
func (c Check) Check() error {
	if len(c.Startup.Test) > 0 && !c.Exists() {
		return errors.New("a startup check needs --health-cmd, or an image that has a check")
	}
	return nil
}

// parseNumber reads a whole number.
func parseNumber(value string) (int, error) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 || n > 1<<30 {
		return 0, fmt.Errorf("%q is not a number of 0 or more", value)
	}
	return n, nil
}

// parseDuration reads docker's way to write one, 1m30s; a bare number is seconds.
// 0 is the default.
func parseDuration(value string, least time.Duration, never bool) (time.Duration, error) {
	if never && value == "disable" {
		return Never, nil
	}
	if n, err := strconv.Atoi(value); err == nil && n >= 0 && n <= math.MaxInt32 {
		return time.Duration(n) * time.Second, nil
	}
	d, err := time.ParseDuration(value)
	switch {
	case err != nil || d < 0:
		return 0, suggest.Fix(fmt.Sprintf("%q is not a duration", value), "write 5s or 1m30s")
	case d != 0 && d < least:
		return 0, suggest.Fix(fmt.Sprintf("%s is too short", value), fmt.Sprintf("write %s at least", least))
	}
	return d, nil
}
