package version

import (
	"net/http"
	"strconv"

	"github.com/clusterd/clusterd/registry/api"
)

// ofCaller returns the number of the program that has made a call; 0 if it names none, as curl does.
func ofCaller(header http.Header) Number {
	n, _ := strconv.ParseUint(header.Get(api.HeaderRelease), 10, 32) // a missing header gives 0
	return Number(n)
}

// Admit refuses the call of a program that differs from this one by more than one release.
func Admit(header http.Header) error {
	switch caller := ofCaller(header); {
	case caller > Current+1:
		return api.OlderClusterd.Errorf("clusterd %v is too old for a client of %v; upgrade the cluster one release "+
			"at a time, beginning with clusterctl %v", Current, caller, Current+1)
	case caller != 0 && caller < Previous:
		return api.Refused("a client of %v is too old for clusterd %v; install the client of %[2]v", caller, Current)
	}
	return nil
}

// AdmitJoin refuses a new machine that lacks this release. It would hold the cluster's upgrade back,
// or be below the minimum version.
func AdmitJoin(header http.Header) error {
	if ofCaller(header) >= Current {
		return nil
	}
	return api.Refused("join: this machine's clusterd is older than the cluster's, %v; install %[1]v here, "+
		"and join with the same token", Current)
}
