"""django-cacheops with its default settings. compat/applications.py describes the role "cache" and its output."""

import itertools
import os
import sys
import time

import django
from django.conf import settings
from django.db import connection, models
from django.test.utils import CaptureQueriesContext

PRODUCTS = 20
SHELVES = 4

settings.configure(INSTALLED_APPS=["cacheops", __name__], CACHEOPS_REDIS=f"redis://127.0.0.1:{sys.argv[2]}",
                   CACHEOPS={"*.*": {"ops": "all", "timeout": 3600}},
                   DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()


class Product(models.Model):
    """A row whose queries are cached."""

    objects = models.Manager()
    id = models.IntegerField(primary_key=True)
    shelf = models.IntegerField()
    price = models.IntegerField()


def read(product: Product) -> int:
    """Reads the row by its key, and in a list with a dog-pile lock. Returns the number of cache misses."""
    with CaptureQueriesContext(connection) as queries:
        assert Product.objects.get(id=product.id).price == product.price, "stale row"
        shelf = Product.objects.filter(shelf=product.shelf).cache(lock=True)
        assert {row.id: row.price for row in shelf}[product.id] == product.price, "stale list"
    return len(queries)


def main() -> None:
    """Changes the rows in turn. Each change must invalidate both queries, which must then be cached again."""
    with connection.schema_editor() as editor:
        editor.create_model(Product)
    products = [Product.objects.create(id=i, shelf=i % SHELVES, price=-1) for i in range(PRODUCTS)]
    for number, product in enumerate(itertools.cycle(products)):
        if os.path.exists("stop"):
            break
        product.price = number
        product.save()
        assert read(product) == 2, "a query was not invalidated"
        assert read(product) == 0, "a query was not cached"
        print(f"checked {number}", flush=True)
        time.sleep(0.01)


if __name__ == "__main__":
    main()
