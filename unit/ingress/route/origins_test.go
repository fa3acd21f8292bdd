package route

import (
	"strings"
	"testing"
)

func TestPreflightOption(t *testing.T) {
	for given, want := range map[string]string{
		"password=a preflight=https://B.test:443/,http://[::1]:81": "password=a preflight=http://[::1]:81,https://b.test",
		"auth=/check preflight=capacitor://localhost":              "auth=/check preflight=capacitor://localhost",
		"password=a preflight=*":                                   "",
		"password=a preflight=null":                                "",
		"password=a preflight=https://*.b.test":                    "",
		"password=a preflight=https://b.test/app":                  "",
		"password=a preflight=https://b.test,":                     "",
		"preflight=https://b.test":                                 "",
	} {
		if o, err := ParseOptions(strings.Fields(given)); o.String() != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v; want %q", given, o, err, want)
		}
	}
}
