package run

import (
	"slices"
	"strings"
	"testing"
)

func TestGPUDevices(t *testing.T) {
	reads(t, map[string]string{
		"all":                                 "nvidia.com/gpu=all",
		"count=-1":                            "nvidia.com/gpu=all",
		"2":                                   "nvidia.com/gpu=0 nvidia.com/gpu=1",
		"0":                                   "",
		"device=1,3":                          "nvidia.com/gpu=1 nvidia.com/gpu=3",
		`"device=GPU-3a23,1:0",driver=nvidia`: "nvidia.com/gpu=GPU-3a23 nvidia.com/gpu=1:0",
		`"capabilities=compute,utility",all`:  "nvidia.com/gpu=all",
		"capabilities=gpu,all":                "nvidia.com/gpu=all",
		"capabilities=gpu":                    "nvidia.com/gpu=0",
		"driver=amd,all":                      "amd.com/gpu=all",
		"driver=cdi,device=a.b/c=d,a.b/c=e":   "a.b/c=d a.b/c=e",
		"":                                    "pin:empty",
		"65":                                  "pin:too-many 65 64",
		"2,device=1":                          "pin:both",
		"device=":                             "pin:no-name",
		"driver=cdi,all":                      "pin:not-cdi all",
		"driver=x":                            "pin:driver x",
		"capabilities=tpu":                    "pin:capability tpu",
		"options=a=b":                         "pin:option options",
	}, func(s string) string {
		names, err := GPUDevices(s)
		if err != nil {
			return err.Error()
		}
		return strings.Join(names, " ")
	})
}

func TestIsCDIName(t *testing.T) {
	for s, want := range map[string]bool{"nvidia.com/gpu=all": true, "a/b=0:1": true, "/dev/a=b": false, "-a/b=c": false, "a/b": false, "a/b/c=d": false, "a/b=${C}": false} {
		if IsCDIName(s) != want {
			t.Errorf("%s: want %t", s, want)
		}
	}
}

func FuzzGPUDevices(f *testing.F) {
	f.Add(`driver=nvidia,"device=0,1",capabilities=gpu`)
	f.Fuzz(func(t *testing.T, value string) {
		names, _ := GPUDevices(value)
		if again, err := GPUDevices("device=" + strings.Join(names, ",")); len(names) > 0 && !slices.Equal(again, names) {
			t.Fatalf("%q is read back as %q: %v", names, again, err)
		}
	})
}
