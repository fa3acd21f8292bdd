package convert

import (
	"strings"
	"testing"
)

func TestBuildCredentials(t *testing.T) {
	const secrets = "secrets: {file: {file: key}, variable: {environment: PW}, theirs: {external: true}}\n"
	for keys, want := range map[string]string{
		"secrets: [file]":                        "Secret=id=file,src=./key\n",
		"secrets: [{source: file, target: npm}]": "Secret=id=npm,src=./key\n",
		"secrets: [{source: file, uid: '1'}]":    "uid has no effect",
		"secrets: [variable]":                    "Secret=id=variable,env=PW\n",
		"secrets: [theirs]":                      "can't read the cluster's secret theirs",
		"ssh: [git=key, default]":                "SSH=default\nSSH=git=./key\n",
	} {
		r := requestFor(t, secrets+"services: {web: {build: {"+keys+"}}}", "Dockerfile", "", "key", "hunter2")
		r.Home = strings.TrimSuffix(r.Files[0], "compose.yaml")
		p := Project(t.Context(), r)
		got := readable(p) + messages(p)
		if !strings.Contains(got, want) || len(p.Errors) > 0 != strings.Contains(keys, "theirs") {
			t.Errorf("%s: want %q in:%s", keys, want, got)
		}
		if strings.Contains(got, "hunter2") || len(p.Needs.Secrets) > 0 {
			t.Errorf("%s: the value would reach the cluster:%s", keys, got)
		}
	}
}

func TestBuildOfAnImageThatCanBePulled(t *testing.T) {
	for _, tt := range []struct {
		file        string
		asked, want bool
	}{{"Dockerfile", false, false}, {"Dockerfile", true, true}, {"other", true, false}} {
		r := requestFor(t, "services: {web: {image: acme/web, build: .}}", tt.file, "")
		r.Build = tt.asked
		if p := Project(t.Context(), r); strings.Contains(readable(p), "[Build]") != tt.want || len(p.Errors) > 0 {
			t.Errorf("%+v: got %s%s", tt, readable(p), messages(p))
		}
	}
}
