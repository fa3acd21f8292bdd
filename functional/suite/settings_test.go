package main

import (
	"os"
	"strings"
	"testing"
)

// With 0, a target would pass without its work, or wait for a free lab.
func TestBadSettingsAreRefused(t *testing.T) {
	for setting, verb := range map[string]string{
		"LABS=0": "test", "MINUTES=abc": "soak", "SEED=-1": "soak", "MODE=fast": "test-all",
	} {
		name, value, _ := strings.Cut(setting, "=")
		t.Setenv(name, value)
		if _, err := takeSettings(verb); err == nil || !strings.Contains(err.Error(), name+`="`+value) {
			t.Errorf("make %s %s: got %v, want an error that names it", verb, setting, err)
		}
		if os.Getenv(name) != "" {
			t.Errorf("%s stays in the environment of the tests", name)
		}
	}
}
