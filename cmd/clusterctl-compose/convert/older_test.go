package convert

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/compose"
)

func TestOlderControlMachine(t *testing.T) {
	const as03 = "!X-Compose | \nNotify=healthy\n | \nTimeoutStartSec=390\n | older clusterd"
	for text, want := range map[string]string{
		"":                                       as03,
		"[Container]\n":                          as03,
		"[Container]\n[X-Compose]\nService=db\n": "MustBeHealthy | !Notify | !older clusterd",
	} {
		for _, keys := range []string{"mem_limit: 1g", "scale: 2"} {
			r := requestFor(t, awaitedDatabase+keys+"}}")
			r.Deployed = compose.Deployed{Older: true, Services: map[string]compose.DeployedService{"db": {Text: text}}}
			checkOutcome(t, text+keys, Project(t.Context(), r), want)
		}
	}
}

func TestUnkeptDataIsReported(t *testing.T) {
	data := []string{"/data"}
	for _, c := range []struct {
		name, keys, volumes string
		image               compose.ImageVolumes
		unkept              bool
	}{
		{"a new line", "tty: true", "", compose.ImageVolumes{Unkept: data}, true},
		{"it may still move", "tty: true", "", compose.ImageVolumes{Unkept: data, Unchanged: true}, true},
		{"imported", "tty: true", "shop_service.web.data", compose.ImageVolumes{Unkept: data}, false},
		{"stopped", "tty: true", "", compose.ImageVolumes{}, false},
		{"declared a cache", "tmpfs: [/data]", "", compose.ImageVolumes{Unkept: data}, false},
		{"a new image's path", "tty: true", "", compose.ImageVolumes{Unkept: data, Added: data}, false},
	} {
		r := requestFor(t, webWith(c.keys))
		c.image.Paths = data
		r.Volumes, r.ImageVolumes = strings.Fields(c.volumes), map[string]compose.ImageVolumes{"web": c.image}
		said := strings.Join(Project(t.Context(), r).Unkept["web"], "")
		if both := strings.Contains(said, "volume import shop_service.web.data") && strings.Contains(said, "stop web"); both != c.unkept {
			t.Errorf("%s: the refusal is %q", c.name, said)
		}
	}
}
