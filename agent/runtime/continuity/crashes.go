package continuity

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// The times are docker's: the delay doubles with each crash, until a run is steady.
const (
	delayFirst = 100 * time.Millisecond
	delayMax   = time.Minute
)

// SteadyRun is how long a run lasts before its end is no failure to start.
const SteadyRun = 10 * time.Second

// pollInterval is how soon a pause notices that it is canceled.
const pollInterval = 100 * time.Millisecond

// Exit is the end of a run, as systemd describes it.
type Exit struct {
	At     time.Time
	Result string // such as success or exit-code
	Status int    // the exit code, or the number of the signal
}

// Crashes are a unit's latest short runs.
type Crashes struct {
	Count int // in a row
	Last  Exit
	// PausedPID is the nsrun that is waiting to start the next run; 0: none is.
	PausedPID int
	// Announced says that systemd, and so the agent, will be notified when that pause ends.
	Announced bool
}

func (c *Crashes) fields(codec *kvfile.Codec) {
	kvfile.Int(codec, "count", &c.Count)
	kvfile.Time(codec, "ended", &c.Last.At)
	kvfile.Text(codec, "result", &c.Last.Result)
	kvfile.Int(codec, "status", &c.Last.Status)
	kvfile.Int(codec, "paused", &c.PausedPID)
	kvfile.Flag(codec, "announced", &c.Announced)
}

// After returns the crashes after one more run, which has lasted for ran.
func (c Crashes) After(s Settings, exit Exit, ran time.Duration) Crashes {
	stoppedInPause := c.PausedPID != 0
	succeeded := exit.Result == "success" && !s.CountsSuccess
	if stoppedInPause || succeeded || ran >= SteadyRun {
		return Crashes{}
	}
	return Crashes{Count: c.Count + 1, Last: exit}
}

// Remaining is how long the next run still has to wait. RestartSec= has passed already, and counts.
func (c Crashes) Remaining(s Settings, now time.Time) time.Duration {
	if s.PromptRestarts == 0 || c.Count <= s.PromptRestarts {
		return 0
	}
	const doublingsMax = 10
	delay := min(delayFirst<<min(c.Count-1, doublingsMax), delayMax)
	passed := max(now.Sub(c.Last.At), 0) // the clock may have been set back
	return max(delay-passed, 0)
}

// Crashes returns those of a unit. A note that can't be read delays no start.
func (d Dir) Crashes(unit string) (c Crashes) {
	data, err := kvfile.ReadFile(d.path(unit, "crashes"))
	if err != nil || kvfile.Decode(data, c.fields) != nil {
		return Crashes{}
	}
	return c
}

// SetCrashes replaces those of a unit that has settings.
func (d Dir) SetCrashes(unit string, c Crashes) error {
	return atomicfile.Write(d.path(unit, "crashes"), kvfile.Encode(c.fields), 0o600)
}

// ForgetCrashes ends a unit's pause, and begins its count again.
func (d Dir) ForgetCrashes(unit string) error {
	if err := os.Remove(d.path(unit, "crashes")); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Pause waits for a time, or until the unit's crashes are forgotten. It calls waiting again and
// again meanwhile. The unit's [Crashes.PausedPID] is this process from before the first call.
func (d Dir) Pause(unit string, length time.Duration, announced bool, waiting func()) error {
	before := d.Crashes(unit)
	paused := before
	paused.PausedPID = os.Getpid()
	paused.Announced = announced
	if err := d.SetCrashes(unit, paused); err != nil {
		return err
	}
	for end := time.Now().Add(length); d.Crashes(unit).Count > 0; {
		left := time.Until(end)
		if left <= 0 {
			return d.SetCrashes(unit, before)
		}
		waiting()
		time.Sleep(min(left, pollInterval))
	}
	return d.ForgetCrashes(unit)
}
