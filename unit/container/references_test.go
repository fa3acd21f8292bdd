package container

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestSiblingsTie(t *testing.T) {
	parse := func(text string) *unit.File {
		f, err := unit.Parse("a.service", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	siblings := Siblings{}
	for name, text := range map[unit.Name]string{
		"kit-pod.service":      "[Pod]\nPodName=box\n",
		"net-network.service":  "[Network]\nNetworkName=inner\n",
		"data-volume.service":  "[Volume]\nVolumeName=pages\n",
		"cache-volume.service": "[Volume]\n",
		"vpn.service":          "[Container]\nImage=vpn\nContainerName=tunnel\n",
	} {
		siblings.Add(name, parse(text))
	}
	for line, want := range map[string]string{
		"Pod=box":                            "Pod=kit.pod",
		"Pod=kit":                            "Pod=kit.pod",
		"Network=inner:alias=a":              "Network=net.network:alias=a",
		"Network=container:tunnel":           "Network=vpn.container",
		"Volume=pages:/www:ro":               "Volume=data.volume:/www:ro",
		"Volume=systemd-cache:/tmp":          "Volume=cache.volume:/tmp",
		"Mount=type=volume,src=pages,dst=/a": "Mount=type=volume,src=data.volume,dst=/a",

		// These mean something else, or are tied already.
		"Pod=other":                        "",
		"Network=net":                      "",
		"Volume=cache:/tmp":                "",
		"Mount=type=bind,src=pages,dst=/a": "",
		"Network=inner\n[Unit]\nRequires=net.network": "",
	} {
		const head = "[Container]\nImage=app\n"
		if want == "" {
			want = line
		}
		if got := string(siblings.Tie("a.service", parse(head+line+"\n"))); got != head+want+"\n" {
			t.Errorf("%s becomes:\n%s", line, got)
		}
	}
}
