package customers

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Facts are what was done to a volume's machines in some period, and what its customers saw.
type Facts struct {
	Always       bool   // the route has confirm=always
	From, To     string // the primary before and after
	Killed       []string
	Reverted     string // the machine whose disk was set back
	Hung         string // the machine whose disk or copy service hung
	MayLackEvent bool   // the journal with an event of the period may be lost
	Lost         int    // confirmed orders
	// Gone is a time whose writes are surely lost, whether confirmed or not.
	Gone time.Duration
}

var (
	takesOver = regexp.MustCompile(`the copy on (\w+) takes over from (\w+)`)
	moved     = regexp.MustCompile(`moved from (\w+) to (\w+)`)
	stays     = regexp.MustCompile(`(?:stays on|the older copy on|would be lost with) (\w+)`)
	setBack   = regexp.MustCompile(`the disk of (\w+) was set back|(\w+), whose disk was set back`)
	hung      = regexp.MustCompile(`(\w+) (?:had taken no writes|takes no writes|stays down|can't send|makes no progress)`)
	lossBound = regexp.MustCompile(`up to (\d+) s of writes are lost(?: \((\d+) s if (\w+) lost its power)?`)
)

// CheckEvents returns an error if the volume's events of that period, the oldest first, say anything false.
func (f Facts) CheckEvents(events []string) error {
	wrong := errors.Join(f.checkPrimaries(events), f.checkLoss(events))
	for _, event := range events {
		if f.Always && strings.Contains(event, "confirmed without a standby") {
			wrong = errors.Join(wrong, errors.New("confirm=always has lapsed"))
		}
		if found := hung.FindStringSubmatch(event); found != nil && found[1] != f.Hung {
			wrong = errors.Join(wrong, fmt.Errorf("%s did not hang", found[1]))
		}
		if found := setBack.FindStringSubmatch(event); found != nil && found[1]+found[2] != f.Reverted {
			wrong = errors.Join(wrong, fmt.Errorf("the disk of %s was not set back", found[1]+found[2]))
		}
	}
	return wrong
}

// checkPrimaries follows the volume from machine to machine.
func (f Facts) checkPrimaries(events []string) error {
	primary := f.From
	for _, event := range events {
		from := primary
		to := primary
		if found := takesOver.FindStringSubmatch(event); found != nil {
			from = found[2]
			to = found[1]
		} else if found := moved.FindStringSubmatch(event); found != nil {
			from = found[1]
			to = found[2]
		} else if found := stays.FindStringSubmatch(event); found != nil {
			from = found[1]
			to = found[1]
		}
		followsLostEvent := f.MayLackEvent && slices.Contains(f.Killed, from)
		if from != primary && !followsLostEvent {
			return fmt.Errorf("the holder was %s, not %s", primary, from)
		}
		primary = to
	}
	if primary != f.To && (!f.MayLackEvent || primary != f.From) {
		return fmt.Errorf("the holder is %s, not %s", f.To, primary)
	}
	return nil
}

// checkLoss judges only what events claim: a mere reboot loses cached writes without an event.
func (f Facts) checkLoss(events []string) error {
	text := strings.Join(events, "\n")
	failovers := len(takesOver.FindAllString(text, -1))
	denials := strings.Count(text, "none that the ingress has confirmed")
	if f.Lost > 0 && denials > 0 && denials == failovers {
		return fmt.Errorf("%d confirmed orders are lost", f.Lost)
	}
	onlyMoved := failovers == 0 && len(f.Killed) == 0 && strings.Contains(text, "no write was lost")
	if onlyMoved && (f.Lost > 0 || f.Gone > 0) {
		return errors.New("the move has lost writes")
	}
	found := lossBound.FindStringSubmatch(text)
	if found == nil || failovers > 1 || len(f.Killed) > 1 { // Gone would include the time between two losses
		return nil
	}
	seconds := found[1]
	if slices.Contains(f.Killed, found[3]) {
		seconds = found[2]
	}
	if named, _ := time.ParseDuration(seconds + "s"); f.Gone > named {
		return fmt.Errorf("the writes of %v are lost", f.Gone)
	}
	return nil
}
