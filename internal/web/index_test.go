// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// jobList is the address of the page that lists the jobs of the namespace books.
var jobList = "/" + path.Join("work", "books")

func TestMain(m *testing.M) {
	// client-go spaces its error reports from the real time at which it was loaded, which is decades ahead in virtual time.
	utilruntime.ErrorHandlers = nil

	m.Run()
}

func TestPageOfOneJobAllocatesTheSameBesideManyJobs(t *testing.T) {
	for _, path := range []string{"/conversation/books/job-1", "/inbox/books/job-1"} {
		t.Run(path, func(t *testing.T) {
			few := measurePage(t, 500, path)
			many := measurePage(t, 5000, path)

			if many > few+16<<10 {
				t.Errorf("the page allocates %d bytes beside 5,000 jobs, want about the %d beside 500", many, few)
			}
		})
	}
}

// measurePage returns the fewest bytes that a page allocates after another job has changed.
func measurePage(t *testing.T, jobs int, path string) uint64 {
	fewest := ^uint64(0)

	withStub(t, jobs, func(t *testing.T, cluster *stubCluster) {
		cluster.get(t, path, http.StatusOK)

		for range 10 {
			cluster.watcher.Load().Modify(completedJob("job-2"))
			synctest.Wait()

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			cluster.get(t, path, http.StatusOK)
			runtime.ReadMemStats(&after)
			fewest = min(fewest, after.TotalAlloc-before.TotalAlloc)
		}
	})

	return fewest
}

func TestEvictedNamespaceIsNotListedAgainAtOnce(t *testing.T) {
	withStub(t, 100, func(t *testing.T, cluster *stubCluster) {
		cluster.server.indexes.maxBytes = 2 * watchBytes

		for range 10 {
			body := cluster.get(t, jobList, http.StatusBadGateway)
			if !strings.Contains(body, "128 MiB") {
				t.Fatalf("want the limit in: %s", body)
			}
		}
		cluster.expectLists(t, 1)

		cluster.server.indexes.maxBytes = sharedIndexBytes
		time.Sleep(evictionBackoff + time.Second)

		cluster.get(t, jobList, http.StatusOK)
	})
}

func TestFailedListIsShownAndRepeatedByTheNextRequest(t *testing.T) {
	withStub(t, 1, func(t *testing.T, cluster *stubCluster) {
		cluster.listErr = apierrors.NewInternalError(errors.New("etcd is down"))

		if body := cluster.get(t, jobList, http.StatusInternalServerError); !strings.Contains(body, "etcd is down") {
			t.Errorf("want the cause in: %s", body)
		}

		synctest.Wait()
		cluster.listErr = nil
		cluster.get(t, jobList, http.StatusOK)
	})
}

func TestIndexResumesItsWatchAfterAllTokensHaveExpired(t *testing.T) {
	withStub(t, 1, func(t *testing.T, cluster *stubCluster) {
		cluster.get(t, jobList, http.StatusOK)
		time.Sleep(time.Minute)
		synctest.Wait()

		cluster.watchErr = apierrors.NewUnauthorized("the token has expired")
		cluster.watcher.Load().Stop()
		time.Sleep(time.Minute)
		synctest.Wait()

		cluster.watchErr = nil
		cluster.get(t, jobList, http.StatusOK)
		synctest.Wait()
		cluster.watcher.Load().Add(completedJob("late"))
		synctest.Wait()

		if body := cluster.get(t, jobList, http.StatusOK); !strings.Contains(body, "row-late") {
			t.Errorf("want the new job in: %s", body)
		}
		cluster.expectLists(t, 1)
	})
}

func TestUserWhoMayNotWatchStillSeesChanges(t *testing.T) {
	withStub(t, 1, func(t *testing.T, cluster *stubCluster) {
		cluster.watchErr = forbidden(inboxKey("books"))
		cluster.get(t, jobList, http.StatusOK)
		synctest.Wait()

		cluster.jobs = 2
		cluster.get(t, jobList, http.StatusOK)
		time.Sleep(requestTimeout)

		if body := cluster.get(t, jobList, http.StatusOK); !strings.Contains(body, "row-job-1") {
			t.Errorf("want the new job in: %s", body)
		}
	})
}

// stubCluster has completed jobs in the namespace books, and a user who may list only those.
type stubCluster struct {
	client.WithWatch
	jobs     int
	listErr  error
	watchErr error

	lists   atomic.Int32
	watcher atomic.Pointer[watch.RaceFreeFakeWatcher]
	server  *server
	pages   http.Handler
}

// withStub runs a test in virtual time, with a web UI for a stubCluster.
func withStub(t *testing.T, jobs int, test func(*testing.T, *stubCluster)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &stubCluster{jobs: jobs}
		cluster.server = &server{
			connect: func(string) (client.WithWatch, error) { return cluster, nil },
			indexes: newIndexes(sharedIndexBytes),
		}
		cluster.pages = cluster.server.routes()
		defer time.Sleep(2 * indexTTL) // ends the indexes

		test(t, cluster)
	})
}

func (c *stubCluster) get(t *testing.T, path string, wantStatus int) string {
	t.Helper()

	response := httptest.NewRecorder()
	c.pages.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	if response.Code != wantStatus {
		t.Fatalf("%s: status %d, want %d\n%s", path, response.Code, wantStatus, response.Body)
	}

	synctest.Wait() // the page doesn't wait until the index has opened its watch
	return response.Body.String()
}

func (c *stubCluster) expectLists(t *testing.T, want int32) {
	t.Helper()

	synctest.Wait()
	if got := c.lists.Load(); got != want {
		t.Errorf("the web UI has made %d list requests, want %d", got, want)
	}
}

func (c *stubCluster) Create(_ context.Context, object client.Object, _ ...client.CreateOption) error {
	if review, ok := object.(*authorizationv1.SelfSubjectAccessReview); ok {
		review.Status.Allowed = review.Spec.ResourceAttributes.Namespace == "books"
	}
	return nil
}

func (c *stubCluster) Get(_ context.Context, key client.ObjectKey, object client.Object, _ ...client.GetOption) error {
	*object.(*v1alpha1.Delegation) = *completedJob(key.Name)
	return nil
}

func (c *stubCluster) List(_ context.Context, object client.ObjectList, _ ...client.ListOption) error {
	c.lists.Add(1)

	list := object.(*v1alpha1.DelegationList)
	for i := range c.jobs {
		list.Items = append(list.Items, *completedJob(fmt.Sprint("job-", i)))
	}
	return c.listErr
}

func (c *stubCluster) Watch(context.Context, client.ObjectList, ...client.ListOption) (watch.Interface, error) {
	if c.watchErr != nil {
		return nil, c.watchErr
	}

	c.watcher.Store(watch.NewRaceFreeFake())
	return c.watcher.Load(), nil
}

func completedJob(name string) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Namespace = "books"
	d.Name = name
	d.Spec.Message = textMessage("Reconcile September")
	d.Status.Phase = v1alpha1.PhaseCompleted
	return d
}
