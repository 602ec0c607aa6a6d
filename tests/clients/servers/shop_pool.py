"""shop_pool.py START_METHOD CALL KEY...: makes a call of shop.py for each key, in a new child."""

import multiprocessing
import sys

import shop

if __name__ == "__main__":
    method, call, *keys = sys.argv[1:]
    with multiprocessing.get_context(method).Pool(2, maxtasksperchild=1) as pool:
        answers = pool.map_async(getattr(shop, call), keys, chunksize=1)
        shop.work("parent")
        print(*answers.get(2 * shop.TIMEOUT))
