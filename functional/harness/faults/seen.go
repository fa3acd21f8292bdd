package faults

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Diary is where every unit of the load notes that it was started: on a disk that is
// never full and outlasts a power cut.
const Diary = "/srv/f-diary"

// Note is the shell command with which a unit of a version notes that it has begun or ended.
func Note(what string, version int) string {
	return fmt.Sprintf(`echo %s %%n %d $INVOCATION_ID >>%s`, what, version, Diary)
}

// Script makes a machine print what [Read] reads: the units' files, what systemd
// has, what the units noted, and each start that the journal knows of.
const Script = `cd /run/systemd/system && ls | grep '^f-' | grep -v '\.d$' | sed 's/^/file /'
systemctl show 'f-*' -p Id,ActiveState,SubState,InvocationID | awk -F= 'NF>1 {v[$1]=$2} !NF {tell()} END {tell()}
	function tell() { if ("Id" in v) print "unit", v["Id"], v["ActiveState"], v["SubState"], v["InvocationID"]; delete v }'
cat ` + Diary + ` 2>/dev/null
journalctl -q -o json --output-fields=UNIT,INVOCATION_ID MESSAGE_ID=39f53479d3a045ac8e11786248231fbf | grep '"f-'
true`

// Seen is what one machine reports about the load.
type Seen struct {
	Machine string
	Files   []string
	Units   []Unit
	Starts  []Start
}

// Unit is one that the machine's systemd has.
type Unit struct{ Name, Active, Sub, Invocation string }

// Start is one start of a unit, from its own notes or the journal.
type Start struct {
	Unit, Invocation string
	Version          int // 0: only the journal knows of it
	Ended            bool
}

// Read reads what Script printed on a machine.
func Read(machine, text string) (Seen, error) {
	s := Seen{Machine: machine}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		switch {
		case len(f) == 0:
		case f[0] == "file" && len(f) == 2:
			s.Files = append(s.Files, f[1])
		case f[0] == "unit" && len(f) >= 4:
			s.Units = append(s.Units, Unit{Name: f[1], Active: f[2], Sub: f[3], Invocation: strings.Join(f[4:], "")})
		case (f[0] == "began" || f[0] == "ended") && len(f) == 4:
			version, err := strconv.Atoi(f[2])
			if err != nil {
				return s, fmt.Errorf("machine %s: %q: %w", machine, line, err)
			}
			s.note(Start{Unit: f[1], Invocation: f[3], Version: version, Ended: f[0] == "ended"})
		case strings.HasPrefix(line, "{"):
			var entry struct {
				Unit       string `json:"UNIT"`
				Invocation string `json:"INVOCATION_ID"`
			}
			if err := json.Unmarshal([]byte(line), &entry); err != nil {
				return s, fmt.Errorf("machine %s: %q: %w", machine, line, err)
			}
			s.note(Start{Unit: entry.Unit, Invocation: entry.Invocation})
		default:
			return s, fmt.Errorf("machine %s: %q is not understood", machine, line)
		}
	}
	return s, nil
}

// note adds to what is known of a start.
func (s *Seen) note(n Start) {
	i := slices.IndexFunc(s.Starts, func(have Start) bool { return have.Invocation == n.Invocation })
	if i < 0 {
		s.Starts = append(s.Starts, n)
		return
	}
	s.Starts[i].Ended = s.Starts[i].Ended || n.Ended
	s.Starts[i].Version = max(s.Starts[i].Version, n.Version)
}

// Running says whether a unit's state is that of one whose processes are there.
func Running(active string) bool {
	return active != "inactive" && active != "failed"
}

// List is what runs where, a line each, as `clusterctl list-units` must say it too.
func List(all []Seen) string {
	var lines []string
	for _, s := range all {
		for _, u := range s.Units {
			if Running(u.Active) {
				lines = append(lines, fmt.Sprintf("%s %s %s/%s", u.Name, s.Machine, u.Active, u.Sub))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
