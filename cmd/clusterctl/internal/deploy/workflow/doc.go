// Package workflow takes a directory of unit files, or a compose project, to a release.
// clusterctl apply, clusterctl compose up and the publication of the web page all call [Apply], each
// with its own [Options].
//
// apply.go has the steps in their order:
//
//  1. Read the files and the cluster, and make the plan (plan.go). Package registry/apps/deploy decides
//     what happens to each unit.
//  2. Show the plan with its warnings, validate it, and ask for confirmation (confirm.go).
//  3. Upload programs, and build and pull images. If a new image outdates the plan, begin once more.
//  4. Provide networks, the first content of volumes, and secrets (provision.go).
//  5. Send the release, and wait for its end (send.go). Package update does that for all commands.
//
// Steps 3 and 4 are not rolled back, so a plan that the cluster would refuse should fail in step 2.
// [Build] and [OneOff] take only some of the steps, for compose build and compose run.
//
// The package has no flags. It prints through the cli.Program that it is given.
package workflow
