// Command nsrun-device prints what devices of the Container Device Interface add to a container.
// nsrun runs it for --gpus and for CDI names in --device, so that other starts don't pay for
// the CDI library. Package agent/runtime/cdi does the work.
package main
