package convert

import (
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func TestImageVolumes(t *testing.T) {
	data := []string{"/data"}
	fresh, changed := compose.ImageVolumes{Paths: data}, compose.ImageVolumes{Paths: data, Unkept: data}
	running := compose.ImageVolumes{Paths: data, Unkept: data, Unchanged: true}
	const kept = "shop_service.db.data"
	made := func(ending string) string { return "image-volume.shop-db" + ending + "..data" }
	for _, c := range []struct {
		name, keys               string
		image                    compose.ImageVolumes
		cluster, mounts, warning string
	}{
		{"it gets a volume", "", fresh, "", kept, ""},
		{"the file's anonymous volume has that name", "volumes: [/data]", fresh, "", kept, ""},
		{"the file's volume comes first", "volumes: ['store:/data/']", fresh, "", "shop_store", ""},
		{"so does a tmpfs", "tmpfs: ['/data/:size=1m']", fresh, "", "", ""},
		{"a mount below it does not", "volumes: ['store:/data/a']", fresh, "", "shop_store " + kept, ""},
		{"each instance has its own", "scale: 2", fresh, "", kept + "-%i", ""},
		{"also for an anonymous volume there", "scale: 2, volumes: [/data]", fresh, "", kept + "-%i", ""},
		{"and beside a shared volume", "scale: 2, volumes: ['store:/a']", fresh, "", "shop_store " + kept + "-1 shop_store " + kept + "-2", ""},
		{"a further replica leaves nothing behind", "scale: 3", fresh, kept + "-1 " + kept + "-2", kept + "-%i", ""},
		{"nor does the second", "scale: 2", fresh, kept, kept + " " + kept + "-2", ""},
		{"volumes_from shares it", "}, dump: {image: busybox, volumes_from: [db]", fresh, "", kept + " " + kept, ""},
		{"two copies share it", "deploy: {update_config: {order: start-first}}", fresh, "", kept, "two instances"},
		{"a running service is not restarted for it", "", running, "", "", "next restart empties"},
		{"until its data is imported", "", running, kept, kept, ""},
		{"or it changes anyway", "", changed, "", kept, "this change empties"},
		{"a volume that its machine has made restarts nothing", "", running, made(""), "", ""},
		{"it is mounted at the next change", "", changed, made(""), made(""), ""},
		{"so are those of instances", "scale: 2", changed, made(".1"), made(".%i"), ""},
		{"a second replica leaves it to the first", "scale: 2", changed, made(""), made("") + " " + made("-2"), ""},
		{"an image writes no options", "", compose.ImageVolumes{Paths: []string{"/a,type=bind\nUser=0"}}, "", "", "unusual name"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := requestFor(t, "services: {db: {image: busybox, "+c.keys+"}}\nvolumes: {store: {}}\n")
			r.Name, r.Volumes, r.ImageVolumes = "shop", strings.Fields(c.cluster), map[string]compose.ImageVolumes{"db": c.image}
			p := Project(t.Context(), r)
			var mounts []string
			for _, u := range p.Units {
				for _, found := range regexp.MustCompile(`(?m)^(?:Volume=|Mount=type=volume,(?:source=)?)([^:,\n]*)`).FindAllSubmatch(u.Text, -1) {
					mounts = append(mounts, string(found[1]))
				}
			}
			if got := strings.Join(mounts, " "); got != c.mounts || len(p.Errors) > 0 {
				t.Errorf("mounts %q, want %q; %q", got, c.mounts, p.Errors)
			}
			if said := strings.Join(p.Warnings, "\n"); !strings.Contains(said, c.warning) || len(p.Warnings) != min(len(c.warning), 1) {
				t.Errorf("warnings %q, want %q", said, c.warning)
			}
		})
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
		r.Volumes = strings.Fields(c.volumes)
		r.ImageVolumes = map[string]compose.ImageVolumes{"web": c.image}
		said := strings.Join(Project(t.Context(), r).Unkept["web"], "")
		both := strings.Contains(said, "volume import shop_service.web.data") && strings.Contains(said, "stop web")
		if both != c.unkept {
			t.Errorf("%s: the refusal is %q", c.name, said)
		}
	}
}
