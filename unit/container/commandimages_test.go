package container

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

var commandDigest = "sha256:" + strings.Repeat("1", 64)

// pinnedCommands have a ^ wherever the digest belongs.
var pinnedCommands = []string{
	"ExecStartPre=-/usr/bin/docker kill app\nExecStartPre=-/usr/bin/docker rm app\n" +
		"ExecStartPre=/usr/bin/docker pull app:1^\n" +
		"ExecStart=/usr/bin/docker run --name app -p 80:80 app:1^\nExecStop=/usr/bin/docker stop app",
	"ExecStart=nsrun run --name app app^ app",
	"ExecStart=docker container run -e X=app:1 --label app:1 \"app:%i^\"\n",
	"ExecStart=docker run \\\r\n# app:1\r\n  --rm \\\r\n  app:1^\\\r\n  serve\r\n",
	"ExecStartPre=docker image pull -q --platform linux/amd64 app:1^ ; docker create app:1^",
	"ExecStopPost=/usr/bin/timeout 60 docker run app:1^ sh -c 'docker run app:1'",
	"ExecStart=docker run $OPTIONS --rm app:1^",
	"ExecStart=docker run ${IMAGE} app",
	"ExecStart=/bin/sh -c 'docker pull app:1^>/dev/null&&exec docker run -e \"A=b c\" app:1^'",
	"ExecStart=/bin/bash -ec \"docker run -e IP=$$(hostname -i | cut -d' ' -f1) -e `echo a b` \\\"app:1^\\\"; true\"",
	"ExecStart=/bin/sh -c 'id=$$(docker create app:1^); echo docker run app:1'",
	"ExecStart=docker run other:1 app:1",
	"ExecStart=docker run --pull=never app:1",
	"ExecStartPre=docker pull app:1^\nExecStart=docker run --pull never app:1^",
	"ExecStart=docker run app:1@" + commandDigest,
	"ExecStart=ssh far docker run app:1",
	"ExecStartPre=docker run app:1^ migrate\n[Container]\nImage=other:1\n",
}

func TestCommandsGetTheDigestsOfTheirVersion(t *testing.T) {
	digests := map[string]string{"app:1": commandDigest, "app": commandDigest}
	for _, marked := range pinnedCommands {
		src := []byte("[Service]\n" + strings.ReplaceAll(marked, "^", ""))
		loaded, err := LoadPinned("web@1.service", src, digests)
		if err != nil {
			t.Fatalf("%s: %v", marked, err)
		}
		want, _, _ := strings.Cut(strings.ReplaceAll(marked, "^", "@"+commandDigest), "[Container]")
		if !strings.HasPrefix(string(loaded.Text), "[Service]\n"+want) {
			t.Errorf("%s: systemd gets\n%s", marked, loaded.Text)
		}
		isPinned := strings.Contains(marked, "^")
		isPulled := slices.ContainsFunc(loaded.Images, func(i string) bool { return strings.HasSuffix(i, commandDigest) })
		if isPulled != isPinned {
			t.Errorf("%s: the machine pulls %q", marked, loaded.Images)
		}
		if back, _ := Source(loaded.Text); isPinned && !bytes.Equal(back, src) {
			t.Errorf("%s: its source is\n%s", marked, back)
		}
		plain, _ := Load("web@1.service", src)
		if !strings.Contains(marked, "[Container]") && !bytes.Equal(plain.Text, src) {
			t.Errorf("%s: without digests it becomes\n%s", marked, plain.Text)
		}
	}
}

func FuzzPinnedCommandsKeepTheirSource(f *testing.F) {
	for _, marked := range pinnedCommands {
		f.Add(strings.ReplaceAll(marked, "^", ""))
	}
	f.Add("ExecStart=docker run app:1" + pinsHeader + " 12-14\n")
	f.Fuzz(func(t *testing.T, settings string) {
		src := []byte("[Service]\n" + settings)
		if _, err := unit.Parse("web.service", src); err != nil {
			return
		}
		loaded := &Loaded{Text: src}
		if loaded.pinCommands("web.service", src, map[string]string{"app:1": commandDigest}) != nil {
			return
		}
		if back, _ := withoutPins(loaded.Text); !bytes.Equal(back, src) {
			t.Fatalf("%q comes back as %q", src, back)
		}
	})
}
