package main

import (
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

// witnessSetTimeout is longer than the leader's test of a store.
const witnessSetTimeout = 3 * time.Minute

func witnessCommand(e *env) *cli.Command {
	return &cli.Command{Name: "witness", Usage: "Use a file share or cloud storage as the witness of two members",
		Description: "A witness store provides the third vote, so that failover after a server crash is automatic. To " +
			"add a third server as a witness node instead, run `hactl token --role witness`.",
		UsageText:   "hactl witness set /mnt/witness",
		Subcommands: []*cli.Command{witnessSetCommand(e), witnessRemoveCommand(e)}}
}

func witnessSetCommand(e *env) *cli.Command {
	return &cli.Command{Name: "set", Usage: "Test a file share or cloud storage and use it as the witness store",
		ArgsUsage: "LOCATION",
		Description: "LOCATION is a directory on an SMB or NFS share that has the same path on both members, or the URL " +
			"of an Azure Blob container or an S3 bucket. The cluster must have exactly two members and no witness node.\n\n" +
			"For a URL, first create the credentials file on both members. Its first line is the SAS token for Azure, or " +
			"ACCESS_KEY_ID:SECRET_ACCESS_KEY for S3. Never put a secret on the command line.\n\n" +
			"Both members test the store, which can take two minutes. If the test fails, nothing changes. The command " +
			"replaces the current witness store and causes no downtime. The store gets its vote within a minute.",
		UsageText: "hactl witness set /mnt/witness --wait\n" +
			"hactl witness set https://ACCOUNT.blob.core.windows.net/witness\n" +
			"hactl witness set https://BUCKET.s3.eu-central-1.amazonaws.com",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "credentials-file",
				Usage: "Read the credentials for a URL from `FILE` on each member (default: " + api.DefaultWitnessCredentials + ")"},
			&cli.StringFlag{Name: "ca-file",
				Usage: "Trust the CA certificates in `FILE` on each member (default: the CAs of the operating system)"},
			&cli.StringFlag{Name: "region",
				Usage: "Sign S3 requests for `REGION` (default: the region in the URL, or us-east-1)"},
			waitFlag, e.dryRunFlag(),
		},
		Action: withArg("location", func(c *cli.Context, location string) error {
			req := api.SetWitnessRequest{Path: location,
				CredentialsFile: c.String("credentials-file"), CAFile: c.String("ca-file"), Region: c.String("region")}
			if strings.Contains(location, "://") {
				req.Path, req.URL = "", location
			}
			if !e.JSON {
				e.progressf("Testing the witness store from both members. This can take two minutes.")
			}
			reply, err := e.sendWithTimeout(c.Context, witnessSetTimeout, req)
			if err != nil {
				return err
			}
			return e.handleReply(c.Context, reply, c.Bool("wait"), witnessStoreGoal(location))
		})}
}

// witnessStoreGoal is reached when either member could use the vote of the store.
func witnessStoreGoal(location string) goal {
	return func(st api.Status) (string, bool, error) {
		w := st.Quorum.Witness
		switch {
		case st.Stale, w == nil, w.Location != location, !w.Voter:
			return "the witness store does not vote yet", false, nil
		case len(w.UsableBy) < 2:
			return "the witness store is " + w.Summary(), false, nil
		}
		return "both members can use the witness vote", true, nil
	}
}

func witnessRemoveCommand(e *env) *cli.Command {
	return &cli.Command{Name: "remove", Usage: "Stop using the witness store",
		Description: "Both members must be up, but the store may be unavailable. Causes no downtime. Afterwards, failover " +
			"after a server crash is not automatic. Asks for confirmation.",
		UsageText: "hactl witness remove",
		Flags:     []cli.Flag{yesFlag(), e.dryRunFlag()}, Action: withoutArgs(func(c *cli.Context) error {
			e.needsWholeWord = true
			if err := e.confirmRequest(c, api.RemoveWitnessRequest{}, "Remove the witness store?"); err != nil {
				return err
			}
			return e.submit(c.Context, api.RemoveWitnessRequest{}, false, nil)
		})}
}
