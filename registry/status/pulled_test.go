package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestChoseSince(t *testing.T) {
	pull := &registry.Image{Digest: "new", AddedUnixMs: 5}
	for _, tt := range []struct {
		name, history string // the newest first: digest, time, failure
		want          bool
	}{
		{"nothing has happened", "old 1", false},
		{"a secret was set", "old 6, old 1", false},
		{"a rollback", "old 7, new 6, old 1", true},
		{"a rollback before the pull", "old 3, new 2, old 1", false},
		{"a rollback that is no longer kept", "old 9, old 8", true},
		{"a failure after a rollback", "old 9, old 8 failed, old 7, new 6", true},
		{"its release failed", "old 7, new 6 failed, old 1", false},
		{"so often that nothing else is kept", "old 9, new 8 failed, old 7", false},
		{"an auto-update failed", "old 7, newer 6 failed, old 1", false},
	} {
		u := &registry.Unit{}
		for text := range strings.SplitSeq(tt.history, ",") {
			v, digest := &registry.UnitVersion{}, ""
			_, _ = fmt.Sscan(text, &digest, &v.SubmittedUnixMs, &v.Failed) // the last is optional
			v.Images, u.History = map[string]string{"app": digest}, append(u.History, v)
		}
		if u.Images = u.History[0].Images; choseSince(u, "app", pull) != tt.want {
			t.Errorf("%s: want %t", tt.name, tt.want)
		}
	}
}
