package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// versions shows a unit's versions in one line.
func versions(u *Unit) string {
	var all []string
	for _, v := range Versions(u) {
		text := fmt.Sprintf("%d=%s", v.Number, v.File)
		for name, digest := range v.Images {
			text += "+" + name + "@" + digest
		}
		if v.AllowUnknown {
			text += " lax"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func TestVersions(t *testing.T) {
	images := map[string]string{"nginx": "sha1"}
	for _, test := range []struct {
		name string
		unit *Unit
		want string
	}{
		{"a unit without a text has none", &Unit{}, ""},
		{"a record without a history has its text", &Unit{File: "c", AllowUnknown: true}, "1=c lax"},
		{"what was found since is of the present one",
			&Unit{File: "b", Number: 7, Images: images, History: []*UnitVersion{{File: "b", Number: 7}, {File: "a", Number: 6}}}, "7=b+nginx@sha1, 6=a"},
	} {
		if got := versions(test.unit); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", test.name, got, test.want)
		}
	}
}

func TestAddVersion(t *testing.T) {
	u := &Unit{}
	for i := range 12 {
		AddVersion(u, &UnitVersion{File: fmt.Sprint("f", i)})
		u.Images = map[string]string{"web": fmt.Sprint("sha", i)} // found once it ran
	}
	if got, want := versions(u), "12=f11+web@sha11, 11=f10+web@sha10"; !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want it to begin with %s", got, want)
	}
	if len(u.History) != VersionsMax || u.Number != 12 || u.File != "f11" {
		t.Errorf("%d versions are kept, the present is %d with %s", len(u.History), u.Number, u.File)
	}
	AddVersion(u, Versions(u)[2])
	if got, want := versions(u), "13=f9+web@sha9, 12=f11+web@sha11"; !strings.HasPrefix(got, want) {
		t.Errorf("gone back: got %s, want it to begin with %s", got, want)
	}
}

// New images and secrets must not push out the failed version, whose guards the ingress keeps.
func TestAddVersionKeepsWhatARollbackHasUndone(t *testing.T) {
	for _, test := range []struct{ name, before, want string }{
		{"a failed text stays", "a F a", "aaaaaaaaaF"},
		{"with the text that it superseded", "a U F a", "aaaaaaaaFU"},
		{"and a failed text before it", "a F a F a", "aaaaaaaFaF"},
		{"a text that was changed on purpose ends that", "b F b a", "aaaaaaaaaa"},
		{"a text that was only unsettled goes", "a U a", "aaaaaaaaaa"},
	} {
		u := &Unit{}
		for i, file := range strings.Fields(test.before + strings.Repeat(" a", 2*VersionsMax)) {
			AddVersion(u, &UnitVersion{File: file, SubmittedUnixMs: int64(i + 1)})
			if i > 0 && u.History[1].File == "F" {
				u.History[1].Failed = "it exited"
			}
			if i > 0 && u.History[1].File == "U" {
				u.History[1].Unsettled = true
			}
		}
		var got string
		for _, v := range u.History {
			got += v.File
		}
		if first := FirstSubmitted(u).UnixMilli(); got != test.want || first != 1 {
			t.Errorf("%s: got %s since %d, want %s since 1", test.name, got, first, test.want)
		}
	}
}

// TestNextEpoch: epochs rise from one restore to the next, also from the same backup.
func TestNextEpoch(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	first := NextEpoch(1, now)
	if second := NextEpoch(1, now.Add(time.Second)); second <= first {
		t.Errorf("a second later: %d after %d", second, first)
	}
	if behind := NextEpoch(first, now.Add(-time.Hour)); behind <= first {
		t.Errorf("by a clock that is behind: %d after %d", behind, first)
	}
}
