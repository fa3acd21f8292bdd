package main

import (
	"errors"
	"fmt"
	"strconv"
)

type verb struct {
	name, about string
	do          func(*app, []string) error
}

// verbs are the commands, in the order help shows them.
func verbs() []verb {
	return []verb{
		{"run", "run a program in a new container", (*app).run},
		{"exec", "run a program in a container that runs", (*app).exec},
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
		{"login", "keep a registry's password", imageVerb("login")},
		{"logout", "forget a registry's password", imageVerb("logout")},
		{"verify", "check that images are what they were when pulled", imageVerb("verify")},
		{"prune", "remove images that nothing needs: image prune", removesImages("prune")},
		{"volume", "volumes with names: create, ls, rm, inspect, prune", (*app).volume},
		{"network", "networks with names: create, ls, rm, inspect, prune", (*app).network},
		{"container prune", "remove containers that have ended", (*app).pruneContainers},
		{"system prune", "remove ended containers and images nobody needs", (*app).pruneSystem},
		{"start", "", startAgain("start")},
		{"restart", "", startAgain("restart")},
		{"cleanup", "clean up after a stopped unit", (*app).cleanup},
		{"exec-unit", "", (*app).execUnit},
		{"compile-profile", "", (*app).compileProfile},
		{"refresh-secret", "", (*app).refreshSecret},
		{"info", "show what this machine can do", (*app).info},
		{"version", "print name and version", (*app).version},
		{"help", "show this, or a command's flags: help run", (*app).help},
	}
}

// compileProfile compiles a system call profile and prints its name. An earlier release's
// nsrun that is still pulling its image during an upgrade asks nsrun-full for this.
func (a *app) compileProfile(args []string) error {
	if len(args) != 2 {
		return usageError{errors.New("write capabilities and a file")}
	}
	caps, err := strconv.ParseUint(args[0], 16, 64)
	if err != nil {
		return usageError{err}
	}
	name, err := a.dir.CompileProfile(args[1], caps)
	if err == nil {
		fmt.Fprintln(a.stdout, name)
	}
	return err
}
