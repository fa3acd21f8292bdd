package imagemount

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

func TestWhatCoversAVolume(t *testing.T) {
	const head = "[Container]\nImage=db:1\n"
	const shell = "[Service]\nExecStart=sh -c '"
	for text, want := range map[string]string{
		head:                                                 "db:1 [/data] [/data]",
		head + "Volume=/data":                                "db:1 [/data] []",
		head + "Mount=type=volume,target=/data":              "db:1 [/data] [/data]",
		head + "Volume=db:/data/below":                       "db:1 [/data] [/data]",
		head + "Volume=db-%i:/data/:U":                       "db:1 [] []",
		head + "Volume=db.volume:/data":                      "db:1 [] []",
		head + "Mount=type=volume,src=db-%i,dst=/data":       "db:1 [] []",
		head + "Mount=type=bind,src=%S/db,dst=/data":         "db:1 [] []",
		head + "Mount=type=tmpfs,dst=/data":                  "db:1 [] []",
		head + "Tmpfs=/data:size=1m":                         "db:1 [] []",
		"[Service]\nExecStart=docker run -v /srv:/data db:1": "db:1 [] []",
		"[Service]\nExecStart=docker pull db:1":              " [/data] [/data]",

		shell + "docker pull db:1; docker run db:1'":              "db:1 [/data] [/data]",
		shell + "docker run $OPTS db:1'":                          " [/data] [/data]",
		shell + "docker run --tmpfs /data db:1'":                  "db:1 [] []",
		shell + "docker run -v a:/data check:1; docker run db:1'": "db:1 [/data] [/data]",
	} {
		u := UsageOf("db@.service", []byte(text+"\n"))
		paths := []string{"/data"}
		if got := fmt.Sprint(u.Image, " ", u.Uncovered(paths), u.Implicit(paths)); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

var textsWithAContainer = []string{
	"[Container]\nImage=db:1\n[X-Cluster]\nCopies=2\n",
	"[Container]\r\nImage=db:1\r\n[X-Cluster]\r\nCopies=2",
	"[Service]\nExecStartPre=docker run other\nExecStart=/usr/bin/docker run --rm db:1 run\n[X-Cluster]\nCopies=2\n",
	"[Service]\nExecStart=nsrun run\\\n  db:1\n[X-Cluster]\nBackup=daily",
	"[Service]\nExecStart=sh -c 'docker pull db:1; docker run db:1'\n[X-Cluster]\nCopies=2\n",
	string(bundle.Append([]byte("[Container]\nImage=db:1\n"), []bundle.File{{Path: "conf", Mode: 0o755}})),
}

func TestAddedMountsAreVolumesOfTheUnit(t *testing.T) {
	for _, text := range textsWithAContainer {
		const name unit.Name = "db@1.service"
		added := Add(name, []byte(text), []Mount{Of(name, "/a"), Of(name, "/b/c")})
		loaded, err := container.Load(name, added)
		if err != nil {
			t.Fatalf("%s: %v", added, err)
		}
		if _, err := loaded.File.Options(name); err != nil {
			t.Errorf("%s: %v", added, err)
		}
		want := []string{"image-volume.db.%i..a", "image-volume.db.%i..b.c"}
		if got := loaded.File.Volumes(name); !slices.Equal(got, want) {
			t.Errorf("%s: has the volumes %q, want %q", added, got, want)
		}
		_, had := bundle.Cut([]byte(text))
		if _, has := bundle.Cut(added); !slices.Equal(has, had) {
			t.Errorf("%s: has the files %v, want %v", added, has, had)
		}
	}
}

func FuzzCutUndoesAdd(f *testing.F) {
	for _, text := range append(textsWithAContainer, "[Service]\nExecStart=/bin/true\n", "") {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		want := []Mount{Of("db.service", "/a"), Of("db.service", "/b")}
		added := Add("db.service", text, want)
		own, mounts := Cut(added)
		if bytes.Equal(added, text) || bytes.Contains(text, flagsOf(want)) {
			return
		}
		if !bytes.Equal(own, text) || !slices.Equal(mounts, want) {
			t.Errorf("%q comes back as %q with %v", text, own, mounts)
		}
	})
}
