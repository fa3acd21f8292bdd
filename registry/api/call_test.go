package api

import "testing"

func TestParametersOfACallAreEscaped(t *testing.T) {
	call := Call[None, None]{Path: "/a/{first}/b/{second}"}
	got := call.At("{x}/?").At("web@1.service").With("none").With("name", "a&b", "").With("set", "s").Path
	if want := "/a/%7Bx%7D%2F%3F/b/web@1.service?name=a%26b&name=&set=s"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
