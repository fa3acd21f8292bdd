package apply

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestPassedFilesAreNotVerifiedAgain(t *testing.T) {
	request := func(name unit.Name, text string, allowUnknown bool) api.VerifyRequest {
		return api.VerifyRequest{Files: []api.VerifyFile{{Name: name, File: []byte(text)}}, AllowUnknown: allowUnknown}
	}
	var passed Passed
	passed.add(host{version: "252"}, request("a.service", "one", true))
	passed.add(host{}, request("a.service", "one", true))
	for _, c := range []struct {
		what    string
		systemd string
		request api.VerifyRequest
		want    int
	}{
		{"the same", "252", request("a.service", "one", true), 0},
		{"another systemd", "257", request("a.service", "one", true), 1},
		{"an unknown systemd", "", request("a.service", "one", true), 1},
		{"another text", "252", request("a.service", "two", true), 1},
		{"another name", "252", request("b.service", "one", true), 1},
		{"a stricter check", "252", request("a.service", "one", false), 1},
	} {
		if got := len(passed.without(host{version: c.systemd}, c.request).Files); got != c.want {
			t.Errorf("%s: %d files are verified, want %d", c.what, got, c.want)
		}
	}
}
