package fleetv1

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// State is what a machine's systemd says of a unit.
type State struct {
	Name      string `json:"name"`
	Hash      string `json:"hash,omitempty"` // of the file there
	MachineID string `json:"machineID,omitempty"`
	Load      string `json:"systemdLoadState,omitempty"`
	Active    string `json:"systemdActiveState,omitempty"`
	Sub       string `json:"systemdSubState,omitempty"`
}

// StatePage is a part of the list of states.
type StatePage struct {
	States        []State `json:"states"`
	NextPageToken string  `json:"nextPageToken,omitempty"`
}

// Seen is a unit on a machine that has reported it.
type Seen struct {
	unit string
	api.UnitState
}

// Key sorts what is seen.
func (s Seen) Key() string { return s.unit + " " + string(s.Machine) }

// AfterPage leaves out what the pages before had.
func AfterPage(query url.Values, all []Seen) []Seen {
	last, _ := pageBefore(query) // StillToSee has read it
	return slices.DeleteFunc(all, func(s Seen) bool { return s.Key() <= last })
}

// StillToSee are those of the sorted names that the call asks for and whose states weren't
// all on the pages before.
func StillToSee(query url.Values, names []unit.Name) ([]unit.Name, error) {
	last, err := pageBefore(query)
	if err != nil {
		return nil, err
	}
	on, _, _ := strings.Cut(last, " ")
	i, _ := slices.BinarySearch(names, unit.Name(on))
	names = names[i:]
	if only := unit.Name(query.Get("unitName")); only != "" {
		i, found := slices.BinarySearch(names, only)
		if !found {
			return nil, nil
		}
		names = names[i : i+1]
	}
	return names, nil
}

// SeenOf are the units on machines that the call asks for, once their systemd has reported a
// state.
func SeenOf(query url.Values, units []api.Unit) []Seen {
	machine, name := query.Get("machineID"), query.Get("unitName")
	var all []Seen
	for _, u := range units {
		for _, s := range u.States {
			if s.Reported && s.Load != "" && cmp.Or(machine, string(s.Machine)) == string(s.Machine) && cmp.Or(name, string(u.Name)) == string(u.Name) {
				all = append(all, Seen{string(u.Name), s})
			}
		}
	}
	slices.SortFunc(all, func(a, b Seen) int { return cmp.Compare(a.Key(), b.Key()) })
	return all
}

// State is what is seen, with the text of the file that the machine has.
func (s Seen) State(text []byte) State {
	out := State{Name: s.unit, MachineID: string(s.Machine), Load: s.Load, Active: s.Active, Sub: s.Sub}
	if text != nil {
		out.Hash = hashOf(Options(text))
	}
	return out
}

// PageMost is how many things one answer has.
const PageMost = 1000

// after is the prefix of a page's token; the last key of the previous page follows it.
// So items that come and go meanwhile don't make other items appear twice, or not at
// all.
const after = "after "

// Page is the part of a list, sorted by key, that a call asks for, and the token of the
// next part; empty: there is none.
func Page[T any](query url.Values, all []T, key func(T) string) (page []T, next string, err error) {
	last, err := pageBefore(query)
	if err != nil {
		return nil, "", err
	}
	i, found := slices.BinarySearchFunc(all, last, func(one T, last string) int { return strings.Compare(key(one), last) })
	if found {
		i++
	}
	if all = all[i:]; len(all) <= PageMost {
		return all, "", nil
	}
	return all[:PageMost], base64.URLEncoding.EncodeToString([]byte(after + key(all[PageMost-1]))), nil
}

// pageBefore is the key that the page before ended with; empty: this is the first.
func pageBefore(query url.Values) (last string, err error) {
	switch tokens := query["nextPageToken"]; len(tokens) {
	case 0:
		return "", nil
	case 1:
		text, err := base64.URLEncoding.DecodeString(tokens[0])
		last, ok := strings.CutPrefix(string(text), after)
		if err != nil || !ok {
			return "", api.BadRequest("nextPageToken %q is not one of this API; begin again without one", tokens[0])
		}
		return last, nil
	default:
		return "", api.BadRequest("nextPageToken is given %d times; give only the token from the previous answer", len(tokens))
	}
}
