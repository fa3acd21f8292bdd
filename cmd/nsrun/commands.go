package main

import (
	"fmt"
	"slices"
	"strings"
)

type verb struct {
	name, about string
	do          func(*app, []string) error
}

// verbs are the commands, in the order help shows them.
func verbs() []verb {
	return []verb{
		{"run", "run a program in a new container", (*app).run},
		{"exec", "run a program in a running container", (*app).exec},
		{"ps", "list containers", (*app).ps},
		{"stop", "stop containers, by force if needed", (*app).stop},
		{"kill", "send containers a signal", (*app).kill},
		{"rm", "remove containers that have ended", (*app).rm},
		{"port", "show where a container's ports are published", (*app).port},
		{"logs", "show what a container printed", (*app).logs},
		{"inspect", "print everything about containers or images", (*app).inspect},
		{"healthcheck", "run a container's health check: healthcheck run NAME", (*app).healthcheck},
		{"wait", "wait until containers end, and print their exit codes", (*app).waitFor},
		{"pull", "fetch an image", imageVerb("pull")},
		{"images", "list images", imageVerb("images")},
		{"rmi", "remove images", removesImages("rmi")},
		{"load", "load the images of an archive", imageVerb("load")},
		{"save", "write images to an archive", imageVerb("save")},
		{"tag", "give an image another name", imageVerb("tag")},
		{"history", "show how an image was made", imageVerb("history")},
		{"login", "log in to an image registry", imageVerb("login")},
		{"logout", "remove an image registry's password", imageVerb("logout")},
		{"verify", "check that images are unchanged since they were pulled", imageVerb("verify")},
		{"prune", "remove images that nothing needs: image prune", removesImages("prune")},
		{"volume", "volumes with names: create, ls, rm, inspect, prune", (*app).volume},
		{"network", "networks with names: create, ls, rm, inspect, prune", (*app).network},
		{"container prune", "remove containers that have ended", (*app).pruneContainers},
		{"system prune", "remove ended containers and images nobody needs", (*app).pruneSystem},
		{"start", "", startAgain("start")},
		{"restart", "", startAgain("restart")},
		{"cleanup", "clean up after a stopped unit", (*app).cleanup},
		{"exec-unit", "", (*app).execUnit},
		{"exec-confined", "", (*app).execConfined},
		{"remove-kept", "", (*app).removeKept},
		{"refresh-secret", "", (*app).refreshSecret},
		{"info", "show what this machine can do", (*app).info},
		{"version", "print name and version", (*app).version},
		{"help", "show this, or a command's flags: help run", (*app).help},
	}
}

// groups are docker's words in front of a verb, with the short names
// of the verbs that follow them.
var groups = map[string]map[string][]string{
	"container": {"ls": {"ps"}, "list": {"ps"}, "ps": {"ps"}, "prune": {"container prune"}, "inspect": {"inspect", "--type=container"}},
	"image":     {"ls": {"images"}, "list": {"images"}, "rm": {"rmi"}, "remove": {"rmi"}, "inspect": {"inspect", "--type=image"}},
	"system":    {"prune": {"system prune"}},
}

// ungroup turns docker's long way to write a verb, such as container ls, into the
// short one.
func ungroup(name string, args []string) (string, []string) {
	short, ok := groups[name]
	if !ok || len(args) == 0 {
		return name, args
	}
	if args[0] == "--help" || args[0] == "-h" || args[0] == "help" {
		return "help", []string{name}
	}
	verb, args := args[0], args[1:]
	if to, ok := short[verb]; ok {
		return to[0], append(slices.Clone(to[1:]), args...)
	}
	return verb, args
}

// otherVerbs are docker's verbs that nsrun doesn't have, each with what to do instead.
func otherVerbs() map[string]string {
	list := map[string]string{}
	for why, names := range map[string]string{
		"a container is created by run; give the arguments of create to run, in ExecStart=":              "create",
		"images are made elsewhere; pull what was built, or load an archive: nsrun load":                 "build buildx builder commit import push",
		"there are no settings to change; they are the unit's: systemctl set-property UNIT MemoryMax=1G": "update",
		"systemd does that: systemctl freeze UNIT, systemctl thaw UNIT":                                  "pause unpause",
		"a container's output goes where nsrun's output goes; see nsrun logs --follow":                   "attach",
		"events are in the journal: journalctl --follow --unit UNIT":                                     "events",
		"a container's name is fixed; run it again under another":                                        "rename",
		"not implemented; systemd-cgtop shows what a unit uses, and ps what runs in it":                  "stats top",
		"not implemented; bind a directory with --volume, or use nsrun exec NAME cat":                    "cp diff export",
		"not implemented": "search manifest trust plugin context",
		"there is no daemon to form a swarm; units are placed by the cluster: clusterctl":                                                "swarm service stack node secret config",
		"write one unit per container, and Requires= and After= between them; clusterctl convert turns a docker run command into a unit": "compose",
	} {
		for _, name := range strings.Fields(names) {
			list[name] = why
		}
	}
	return list
}

// unknown is the error for a verb that doesn't exist.
func (con *console) unknown(name string) error {
	if why, ok := otherVerbs()[name]; ok {
		return fmt.Errorf("%s", why)
	}
	var known []string
	for _, v := range verbs() {
		known = append(known, v.name)
	}
	if strings.HasPrefix(name, "-") {
		return fmt.Errorf("no such flag; flags go after the verb; see %s help", con.name)
	}
	return fmt.Errorf("no such command%s; see %s help", didYouMean(name, con.name+" ", slices.Values(known)), con.name)
}
