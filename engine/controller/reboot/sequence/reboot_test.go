package sequence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
)

var start = time.Unix(1700000000, 0)

func (s Step) String() string {
	name := strings.ToLower(strings.TrimPrefix(s.To.String(), "REBOOT_"))
	switch {
	case s.Machine == "" && s.Waits == "":
		return "nothing"
	case s.Machine == "":
		return fmt.Sprintf("wait %v: %s", s.At.Sub(start), s.Waits)
	case s.Done:
		return fmt.Sprintf("%s is done", s.Machine)
	case s.Failed != "":
		return fmt.Sprintf("%s ends it: %s", s.Machine, s.Failed)
	}
	return fmt.Sprintf("%s to %s", s.Machine, name)
}

// machines parses a text such as "m1 waiting, m2 leaving alive=no": what isn't
// mentioned is healthy.
func machines(t *testing.T, text string) []Machine {
	t.Helper()
	var all []Machine
	for one := range strings.SplitSeq(text, ", ") {
		words := strings.Fields(one)
		phase, ok := registry.RebootPhase_value["REBOOT_"+strings.ToUpper(words[1])]
		if !ok {
			t.Fatalf("no such phase: %s", words[1])
		}
		m := Machine{ID: registry.MachineID(words[0]), Name: words[0], Phase: registry.RebootPhase(phase), Since: start, Alive: true}
		for _, word := range words[2:] {
			switch key, value, _ := strings.Cut(word, "="); key {
			case "missing":
				m.Alive = false
			case "rebooted":
				m.Back = true
			case "control":
				m.Control = true
			case "failed":
				m.Failed = true
			case "closed":
				m.Closed = true
			case "without":
				m.Without = []string{value}
			case "units":
				m.Leaving = strings.Split(value, "+")
			case "unwell":
				m.Unwell = strings.Split(value, "+")
			case "needed":
				m.Needed = value
			case "final":
				m.Needed, m.Final = value, true
			case "long":
				m.Since = start.Add(-time.Hour)
			default:
				t.Fatalf("no such word: %s", word)
			}
		}
		all = append(all, m)
	}
	return all
}

func TestNext(t *testing.T) {
	for _, test := range []struct{ name, machines, missing, want string }{
		{"the first in turn begins", "m1 waiting, m2 waiting", "", "m1 to leaving"},
		{"one at a time", "m1 waiting, m2 leaving units=web", "", "wait 15m0s: pin:units-left web"},
		{"it is told once its units have left", "m1 leaving, m2 waiting", "", "m1 to down"},
		{"it comes back in another boot", "m1 down rebooted, m2 waiting", "", "m1 to back"},
		{"the next one waits for its units", "m1 back rebooted unwell=a+b+c+d, m2 waiting", "", "wait 15m0s: pin:unhealthy a b c 1"},
		{"then it is over", "m1 back rebooted, m2 waiting", "", "m1 is done"},
		{"one that doesn't come back ends it", "m1 down missing long, m2 waiting", "m1", "m1 ends it: pin:never-back 15m0s"},
		{"after that nothing is done", "m1 down missing long failed", "m1", "nothing"},
		{"so does one that stays up", "m1 down long, m2 waiting", "", "m1 ends it: pin:never-down 15m0s"},
		{"until it does come back", "m1 down rebooted failed", "", "m1 is done"},
		{"a reboot by hand counts", "m1 waiting rebooted, m2 waiting", "", "m1 is done"},
		{"it is missing, but perhaps only its clusterd", "m1 leaving missing units=web", "m1", "wait 15m0s: pin:missing"},
		{"power lost on the way counts, too", "m1 leaving rebooted units=web", "", "m1 to back"},
		{"M-10: another machine is missing", "m1 waiting", "m9", "wait 15m0s: pin:other-missing m9"},
		{"M-10: it went missing while units left", "m1 leaving", "m9", "wait 15m0s: pin:other-missing m9"},
		{"it was missing before, which is known", "m1 waiting without=m9", "m9", "m1 to leaving"},
		{"never two control machines", "m1 waiting control without=c9", "c9", "wait 15m0s: pin:control-missing c9"},
		{"nor one while another's member is down", "m1 waiting control", "c9-sick", "wait 15m0s: pin:member-down c9-sick"},
		{"that holds up no other machine", "m1 waiting", "c9-sick", "m1 to leaving"},
		{"nor its own reboot, which may help", "c9-sick waiting control", "c9-sick", "c9-sick to leaving"},
		{"a window closes before it reboots", "m1 leaving closed units=web", "", "m1 is done"},
		{"or while it does", "m1 down closed missing", "m1", "wait 15m0s: pin:not-back"},
		{"the next window is another try", "m1 leaving closed failed", "", "m1 is done"},
		{"MinAvailable= may come right", "m1 leaving needed=web", "", "wait 15m0s: web"},
		{"or never will", "m1 leaving final=web, m2 waiting", "", "m1 ends it: web"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var missing []Missing
			for _, name := range strings.Fields(test.missing) {
				missing = append(missing, Missing{ID: registry.MachineID(name), Name: name, Control: name[0] == 'c', OnlyMember: strings.HasSuffix(name, "-sick")})
			}
			if got := Next(machines(t, test.machines), missing, 15*time.Minute, start).String(); !golden.Equal(t, got, test.want) {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}
