package imagetags

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

func TestOf(t *testing.T) {
	for settings, want := range map[string]string{
		"Image=app":              "app 3 false",
		"Image=app\nPull=always": "app 3 true",
		"Image=app\nPull=never":  "",
		"Image=app:%i":           "app:1 1 false, app:2 1 false",
		"Image=app\nMount=type=image,source=data,target=/data": "app 3 false, data 3 false",
	} {
		files, err := deploy.WithInstances([]deploy.File{deploy.NewFile("web@.service", "web@.container", []byte("[X-Cluster]\nInstances=2\n[Container]\n"+settings+"\n"))})
		if err != nil {
			t.Fatal(err)
		}
		var lines []string
		for _, tag := range Of(files) {
			lines = append(lines, fmt.Sprintf("%s %d %t", tag.Name, len(tag.Users), tag.Always))
		}
		if got := strings.Join(lines, ", "); got != want {
			t.Errorf("%q: got %q, want %q", settings, got, want)
		}
	}
}

func TestBehind(t *testing.T) {
	tag := Tag{Name: "app", Digest: "2", Users: map[unit.Name]bool{"current": true, "old": true, "unpinned": true}}
	got := tag.Behind([]api.ReleaseUnit{
		{Name: "current", Images: map[string]string{"app": "2"}},
		{Name: "old", Images: map[string]string{"app": "1"}},
		{Name: "unpinned"},
		{Name: "other"},
	})
	if fmt.Sprint(got) != "map[old:true unpinned:true]" {
		t.Errorf("got %v", got)
	}
}

// A template runs nowhere, so it has no digest before the first pull.
func TestTemplateWithoutADigestFollowsItsInstances(t *testing.T) {
	for digest, want := range map[string]string{"2": "map[]", "1": "map[web@.service:true web@1.service:true]"} {
		tag := Tag{Name: "app", Digest: "2", Users: map[unit.Name]bool{"web@.service": true, "web@1.service": true}}
		got := tag.Behind([]api.ReleaseUnit{
			{Name: "web@.service"},
			{Name: "web@1.service", Images: map[string]string{"app": digest}},
		})
		if fmt.Sprint(got) != want {
			t.Errorf("the instance has the digest %s: got %v, want %s", digest, got, want)
		}
	}
}
